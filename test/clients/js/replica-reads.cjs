// A cluster client that reads from replicas. Arguments: LIBRARY KEY SEED..., where LIBRARY is
// ioredis or valkey-glide. Each step increments KEY, reads one of 32 keys on all shards, and scans
// for those keys. A wrong reply is printed as "wrong REASON".
const { readFileSync } = require("fs");
const { run } = require("./run.cjs");
const { env } = process;

const login = { username: env.REDIS_USERNAME, password: env.REDIS_PASSWORD };
const ca = readFileSync(env.REDIS_CA);
const pattern = "fixed:*";
const count = 32;
const shards = 2;

async function ioredis() {
  const { Cluster } = require("ioredis");
  const client = new Cluster(run.addresses, { scaleReads: "slave", redisOptions: { ...login, tls: { ca } } });
  client.on("error", (e) => console.error(e));
  return {
    incr: () => client.incr(run.key),
    get: (key) => client.get(key),
    keys: async () => {
      const masters = client.nodes("master"); // lacks a dead one until the slots are reloaded
      if (masters.length < shards) throw new Error("a master is missing");
      return (await Promise.all(masters.map((n) => n.keys(pattern)))).flat();
    },
    close: () => client.disconnect(),
  };
}

async function glide() {
  const { ClusterScanCursor, GlideClusterClient, Script } = require("@valkey/valkey-glide");
  const client = await GlideClusterClient.createClient({
    addresses: run.addresses,
    readFrom: "preferReplica",
    requestTimeout: 15000, // above client.forward_wait, as the manual says
    useTLS: true,
    credentials: login,
    advancedConfiguration: { connectionTimeout: 15000, tlsAdvancedConfiguration: { rootCertificates: ca } },
  });
  const script = new Script(`return redis.call("INCR", KEYS[1])`);
  let steps = 0;
  return {
    incr: () => (++steps % 2 ? client.incr(run.key) : client.invokeScript(script, { keys: [run.key] })),
    get: (key) => client.get(key),
    keys: async () => {
      const all = [];
      for (let cursor = new ClusterScanCursor(), keys; !cursor.isFinished(); all.push(...keys)) {
        [cursor, keys] = await client.scan(cursor, { match: pattern, count: 1000 });
      }
      return all;
    },
    close: () => client.close(),
  };
}

async function main() {
  const client = await { ioredis, "valkey-glide": glide }[run.name]();
  const step = async () => {
    await new Promise((done) => setTimeout(done, 10));
    const n = await client.incr();
    const key = `fixed:${n % count}`;
    const value = await client.get(key);
    if (value !== key) console.log(`wrong ${key} is ${value}`);
    const found = new Set(await client.keys()).size;
    if (found !== count) console.log(`wrong a scan finds ${found} keys`);
    return n;
  };
  await run.loop(step, client.close);
}

main().catch((e) => {
  console.log("wrong " + String(e && e.message).replace(/\n/g, " "));
  process.exit(1);
});
