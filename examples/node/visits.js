// Increments a counter with ioredis.
import { readFileSync } from "node:fs";
import { argv, env, exit } from "node:process";
import Redis from "ioredis";

function address(via) {
  if (via === "socket") return { path: env.REDIS_SOCKET };
  if (via !== "sentinel") {
    console.error("usage: node visits.js socket|sentinel");
    exit(2);
  }
  const tls = {
    ca: readFileSync(env.REDIS_TLS_CA),
    cert: readFileSync(env.REDIS_TLS_CERT),
    key: readFileSync(env.REDIS_TLS_KEY),
  };
  const sentinels = env.REDIS_SENTINELS.split(",").map((text) => {
    const [, host, port] = text.match(/^\[?(.*?)\]?:(\d+)$/);
    return { host, port: Number(port) };
  });
  const name = env.REDIS_MASTER_NAME;
  return { name, sentinels, tls, sentinelTLS: tls, enableTLSForSentinelMode: true };
}

const redis = new Redis({
  ...address(argv[2]),
  username: env.REDIS_USERNAME,
  password: env.REDIS_PASSWORD,
  autoResendUnfulfilledCommands: false, // a write whose reply was lost may have executed
  commandTimeout: 15_000, // longer than the node's client.forward_wait
});
console.log("visits:", await redis.incr("visits"));
redis.disconnect();
