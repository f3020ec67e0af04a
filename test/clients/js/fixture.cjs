// Usage: fixture.cjs PROGRAM PORT
// Starts a server as test suites do, uses it, and checks that a second one reports the taken port.
const assert = require("node:assert");
const fs = require("node:fs");
const Redis = require("ioredis");
const RedisServer = require("redis-server");

async function main(bin, port) {
  const server = new RedisServer({ bin, port });
  await server.open();
  const client = new Redis(Number(port), "127.0.0.1");
  try {
    assert.equal(await client.incr("starts"), 1);
    process.chdir(fs.mkdtempSync("second"));
    await assert.rejects(new RedisServer({ bin, port }).open(), /already in use/);
  } finally {
    client.disconnect();
    await server.close();
  }
  console.log("done");
}

main(...process.argv.slice(2));
