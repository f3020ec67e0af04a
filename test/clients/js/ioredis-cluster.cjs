// ioredis in cluster mode. Arguments: KEY SEED... After each increment it writes one of 64 other
// keys, to use every shard.
const { setTimeout: sleep } = require("timers/promises");
const { connect } = require("./connect.cjs");
const { run } = require("./run.cjs");

const [key, ...seeds] = process.argv.slice(2);
const redis = connect(seeds);
redis.on("error", (e) => console.error(e));

async function step() {
  await sleep(5);
  const n = await redis.incr(key);
  await redis.set(`spread:${n % 64}`, key);
  return n;
}
run.loop(step, () => redis.disconnect());
