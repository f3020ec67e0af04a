// BullMQ adds a job for each number on standard input, with priorities, delays and children, and
// processes the jobs. A job is done when its event says so.
// Arguments: SOCKET, or HASHTAG SEED... for cluster mode.
const { Queue, Worker, QueueEvents, FlowProducer } = require("bullmq");
const IORedis = require(require.resolve("ioredis", { paths: [require.resolve("bullmq")] }));
const lines = require("readline").createInterface({ input: process.stdin });
const cluster = require("./cluster.cjs");

const [target, ...seeds] = process.argv.slice(2);
// A job stalls if a kill drops the reply that delivers it. The default retry takes up to a minute.
const retrySoon = { lockDuration: 3000, stalledInterval: 1000, maxStalledCount: 10 };
const options = () =>
  seeds.length > 0
    ? { connection: cluster.connect(seeds), prefix: `{${target}}`, ...retrySoon }
    : { connection: new IORedis({ path: target, maxRetriesPerRequest: null }) };

const queue = new Queue("jobs", options());
const flow = new FlowProducer(options());
const worker = new Worker("jobs", async (job) => job.data.i, { ...options(), concurrency: 8 });
const events = new QueueEvents("jobs", { ...options(), lastEventId: "0" });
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
