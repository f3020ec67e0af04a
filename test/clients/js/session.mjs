// express-session in connect-redis, over the socket of one node: one visitor, whose session counts the requests.
import { RedisStore } from "connect-redis";
import session from "express-session";
import { createClient } from "redis";
import http from "node:http";
import { run } from "./run.cjs";
const client = createClient({ socket: { path: run.name } });
client.on("error", run.note);
const withSession = session({ store: new RedisStore({ client }), secret: "s", resave: false, saveUninitialized: false });
const server = http.createServer((req, res) => {
  const answer = (e) => {
    res.statusCode = e ? 500 : 200;
    res.end(String(e ? e.message : req.session.n));
  };
  withSession(req, res, (e) => {
    if (e) return answer(e);
    req.session.n = (req.session.n || 0) + 1;
    req.session.save(answer);
  });
});
let cookie = "";
const visit = async () => {
  const res = await fetch(`http://127.0.0.1:${server.address().port}/`, { headers: { cookie } });
  const text = await res.text();
  if (!res.ok) throw new Error(text);
  cookie = cookie || res.headers.get("set-cookie").split(";")[0];
  return text;
};
await client.connect();
server.listen(0, "127.0.0.1", () => run.loop(visit, () => client.destroy()));
