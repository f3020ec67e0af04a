// Two servers of Socket.IO with its Redis adapter, over the socket of one node: what is sent to all at one of them arrives at a client of the other.
const { createAdapter } = require("@socket.io/redis-adapter");
const { createClient } = require("redis");
const { Server } = require("socket.io");
const { io } = require("socket.io-client");
const { run } = require("./run.cjs");

const start = async () => {
  const clients = [1, 2].map(() => createClient({ socket: { path: run.name } }));
  for (const c of clients) {
    c.on("error", run.note);
    await c.connect();
  }
  const server = new Server({ adapter: createAdapter(...clients) });
  server.listen(0);
  return server;
};

(async () => {
  const [here, there] = [await start(), await start()];
  const visitor = io(`http://127.0.0.1:${there.httpServer.address().port}`);
  await new Promise((done) => visitor.on("connect", done));
  let n = 0;
  run.loop(
    () => new Promise((done) => {
      const sent = ++n;
      const again = setInterval(() => here.emit("n", sent), 200); // messages are not kept for who does not listen just then
      const arrived = (got) => {
        if (got !== sent) return;
        clearInterval(again);
        visitor.off("n", arrived);
        done(got);
      };
      visitor.on("n", arrived);
      here.emit("n", sent);
    }),
    () => visitor.close(),
  );
})();
