// Settings for ioredis, with its defaults and the credentials in the environment, if there are any.
const { readFileSync } = require("fs");
const { Cluster } = require("ioredis");
const { env } = process;

const login = { username: env.REDIS_USERNAME, password: env.REDIS_PASSWORD };
const tls = () => ({
  ca: readFileSync(env.REDIS_CA),
  cert: readFileSync(env.REDIS_CERT),
  key: readFileSync(env.REDIS_KEY),
});

// connect connects in cluster mode.
exports.connect = (seeds) => new Cluster(seeds, { redisOptions: { ...login, tls: tls() } });

// optionsFor returns the options for the path of a socket, or for HOST:PORT with TLS.
exports.optionsFor = (address) => {
  const [host, port] = address.split(":");
  return port ? { ...login, host, port: Number(port), tls: tls() } : { ...login, path: address };
};
