// valkey-glide increments a counter, in turn with INCR and with a script that the server has not
// seen before. It uses TLS and a login if the environment has credentials.
// Arguments: LABEL KEY HOST:PORT.
const { readFileSync } = require("fs");
const { GlideClient, Script } = require("@valkey/valkey-glide");
const { run } = require("./run.cjs");
const { env } = process;

const secure = env.REDIS_PASSWORD && {
  useTLS: true,
  credentials: { username: env.REDIS_USERNAME, password: env.REDIS_PASSWORD },
};

async function main() {
  const client = await GlideClient.createClient({
    addresses: run.addresses,
    requestTimeout: 15000, // above client.forward_wait, as the manual says
    ...secure,
    advancedConfiguration: {
      connectionTimeout: 15000,
      ...(secure && { tlsAdvancedConfiguration: { rootCertificates: readFileSync(env.REDIS_CA) } }),
    },
  });
  let steps = 0;
  const increment = async () => {
    if (++steps % 2 === 1) return client.incr(run.key);
    const script = new Script(`return redis.call("INCR", KEYS[1]) -- ${steps}`);
    return client.invokeScript(script, { keys: [run.key] }).finally(() => script.release());
  };
  // A failed step is repeated, so that progress needs both kinds.
  const step = () => increment().catch((e) => { steps--; throw e; });
  await run.loop(step, () => client.close());
}

main().catch((e) => {
  console.log("err " + String(e && e.message).replace(/\n/g, " "));
  process.exit(1);
});
