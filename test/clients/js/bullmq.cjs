// BullMQ adds a job for each line of standard input, with priorities, delays and children, and
// processes the jobs. A job is done when its event says so.
// Arguments: add, work or both; then ADDRESS, or HASHTAG SEED... for cluster mode.
const { Queue, Worker, QueueEvents, FlowProducer } = require("bullmq");
const IORedis = require(require.resolve("ioredis", { paths: [require.resolve("bullmq")] }));
const { connect, optionsFor } = require("./connect.cjs");

const [role, target, ...seeds] = process.argv.slice(2);
// A job stalls if a kill drops the reply that delivers it. The default retry takes up to a minute.
const retrySoon = { lockDuration: 3000, stalledInterval: 1000, maxStalledCount: 10 };
const options = () =>
  seeds.length > 0
    ? { connection: connect(seeds), prefix: `{${target}}`, ...retrySoon }
    : { connection: new IORedis({ ...optionsFor(target), maxRetriesPerRequest: null }) };

const logErrors = (x) => x.on("error", (e) => console.error(e));

async function perform({ data: { i, payload = "" }, attemptsMade }) {
  if (payload && attemptsMade === 0) throw new Error("the first attempt fails");
  return `${i} ${payload.length}`;
}

function work() {
  const worker = logErrors(new Worker("jobs", perform, { ...options(), concurrency: 8 }));
  if (role === "work") process.on("SIGTERM", () => worker.close().then(() => process.exit(0)));
}

function addJobs() {
  const queue = logErrors(new Queue("jobs", options()));
  const flow = logErrors(new FlowProducer(options()));
  const events = logErrors(new QueueEvents("jobs", { ...options(), lastEventId: "0" }));
  events.on("completed", ({ returnvalue }) => console.log("done " + returnvalue));
  const add = (i, size) => {
    const data = { i, payload: "x".repeat(size) };
    const opts = { attempts: 10, backoff: 3000 };
    if (i % 10 === 1) return flow.add({ name: "parent", queueName: "jobs", data, opts, children: [{ name: "child", queueName: "jobs", data: { i: "child" } }] });
    return queue.add("job", data, { ...opts, priority: i % 3, delay: i % 5 === 0 ? 100 : 0 });
  };
  require("readline").createInterface({ input: process.stdin }).on("line", async (line) => {
    const [i, size] = line.split(" ").map(Number);
    try {
      await add(i, size);
      console.log("added " + i);
    } catch (e) {
      console.log("failed " + i + " " + String(e && e.message).replace(/\n/g, " "));
    }
  });
}

if (role !== "add") work();
if (role !== "work") addJobs();
