// node-redis with its client-side cache, on a socket: one client increments a key, and another
// reads it until it has the new value. It must then get that value from its cache.
const { createClient, BasicClientSideCache } = require("redis");
const { run } = require("./run.cjs");
const socket = { path: run.name };
const cache = new BasicClientSideCache();
const writer = createClient({ socket });
const reader = createClient({ socket, RESP: 3, clientSideCache: cache });

async function increment() {
  const n = await writer.incr(run.key);
  for (;;) {
    const hits = cache.stats().hitCount;
    if (Number(await reader.get(run.key)) === n && cache.stats().hitCount > hits) return n;
    await new Promise((done) => setTimeout(done, 1));
  }
}

Promise.all([writer.connect(), reader.connect()]).then(() => run.loop(increment, () => {}));
