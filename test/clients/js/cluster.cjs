// Connects ioredis in cluster mode, with its defaults and the credentials in the environment.
const { readFileSync } = require("fs");
const { Cluster } = require("ioredis");
const { env } = process;

exports.connect = (seeds) =>
  new Cluster(seeds, {
    redisOptions: {
      username: env.REDIS_USERNAME,
      password: env.REDIS_PASSWORD,
      tls: {
        ca: readFileSync(env.REDIS_CA),
        cert: readFileSync(env.REDIS_CERT),
        key: readFileSync(env.REDIS_KEY),
      },
    },
  });
