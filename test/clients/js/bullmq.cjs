// BullMQ with its defaults on the socket that is the last argument: adds jobs, numbers that it reads from standard input, with priorities, delays and children, and works on them. A job is
// done when its event says so.
const { Queue, Worker, QueueEvents, FlowProducer } = require("bullmq");
const IORedis = require(require.resolve("ioredis", { paths: [require.resolve("bullmq")] }));
const lines = require("readline").createInterface({ input: process.stdin });
const connection = () => new IORedis({ path: process.argv[2], maxRetriesPerRequest: null });

const queue = new Queue("jobs", { connection: connection() });
const flow = new FlowProducer({ connection: connection() });
const worker = new Worker("jobs", async (job) => job.data.i, { connection: connection(), concurrency: 8 });
const events = new QueueEvents("jobs", { connection: connection(), lastEventId: "0" });
for (const x of [queue, flow, worker, events]) x.on("error", (e) => console.error(e));
events.on("completed", ({ returnvalue }) => console.log("done " + returnvalue));

const add = (i) => {
  if (i % 10 === 1) return flow.add({ name: "parent", queueName: "jobs", data: { i }, children: [{ name: "child", queueName: "jobs", data: { i: "child" } }] });
  return queue.add("job", { i }, { priority: i % 3, delay: i % 5 === 0 ? 100 : 0 });
};
lines.on("line", async (i) => {
  try {
    await add(Number(i));
    console.log("added " + i);
  } catch (e) {
    console.log("failed " + i + " " + String(e && e.message).replace(/\n/g, " "));
  }
});
