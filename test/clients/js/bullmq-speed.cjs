// BullMQ adds jobs, 64 at a time, then does them, 64 at a time; prints the seconds that each took. Arguments: socket, jobs, "wait" if a replica is to confirm each script.
const { Queue, Worker } = require("bullmq");
const Redis = require(require.resolve("ioredis", { paths: [require.resolve("bullmq")] }));
const [path, count, wait] = process.argv.slice(2);
const jobs = Number(count);
const parallel = 64;

const connection = () => {
  const { REDIS_USERNAME: username, REDIS_PASSWORD: password } = process.env;
  const client = new Redis({ path, username, password, maxRetriesPerRequest: null });
  const send = client.sendCommand.bind(client);
  let confirmed; // one WAIT for all that is sent at once: they are on one connection
  const confirm = () => {
    confirmed ??= new Promise((done) => {
      setImmediate(() => {
        confirmed = undefined;
        done(send(new Redis.Command("wait", ["1", "0"])));
      });
    });
    return confirmed;
  };
  if (wait) {
    client.sendCommand = (command, stream) => {
      const answer = send(command, stream);
      return command.name.startsWith("eval") ? Promise.all([answer, confirm()]).then(([value]) => value) : answer;
    };
  }
  return client;
};

(async () => {
  const queue = new Queue("jobs", { connection: connection() });
  await queue.waitUntilReady();
  const data = { text: "x".repeat(100) };
  const began = performance.now();
  let left = jobs;
  const add = async () => {
    while (left-- > 0) await queue.add("job", data, { removeOnComplete: true });
  };
  await Promise.all(Array.from({ length: parallel }, add));
  const added = performance.now();
  const worker = new Worker("jobs", async () => {}, { connection: connection(), concurrency: parallel });
  let done = 0;
  await new Promise((resolve) => worker.on("completed", () => ++done === jobs && resolve()));
  console.log((added - began) / 1000, (performance.now() - added) / 1000);
  process.exit(0);
})();
