"use strict";
// The page works without this script, which refreshes it and draws the charts.
const refreshMs = 2000, maxPoints = 150; // a chart covers five minutes
const $ = (id) => document.getElementById(id);
const clock = (t) => (!t || t.startsWith("0001") ? "–" : t.slice(0, 19).replace("T", " ") + " UTC");

// make returns an element with the given children. Strings are never parsed as markup.
function make(tag, attrs, ...inside) {
  const e = document.createElement(tag);
  for (const [name, value] of Object.entries(attrs)) e.setAttribute(name, value);
  e.append(...inside);
  return e;
}
const cell = (name, text, number) => make("td", { "data-name": name, ...(number && { class: "n" }) }, String(text));

function show(v) {
  document.title = v.cluster + ": " + v.title;
  $("asked").textContent = v.asked;
  $("time").textContent = clock(new Date(v.time).toISOString());
  $("verdict").dataset.level = v.level;
  for (const id of ["title", "text"]) if ($(id).textContent !== v[id]) $(id).textContent = v[id]; // screen readers announce only changes
  $("rows").replaceChildren(...v.nodes.map((n) => make("tr", { "data-level": n.level }, make("th", { scope: "row" }, n.name),
    make("td", { "data-name": "Role" }, make("span", { class: "role", "data-role": n.role }, n.role)),
    cell("Status", n.copy), cell("Replication lag", n.lag, true), cell("Keys", n.keys, true), cell("Clients", n.clients, true))));
  $("resources").replaceChildren(...v.resources.map((r) => make("tr", { "data-disk": r.level }, make("th", { scope: "row" }, r.name),
    cell("Data", r.data, true), cell("Log", r.log, true), cell("Disk used", r.disk, true),
    cell("Fsync latency", r.fsync, true), cell("Write latency", r.write, true), cell("Version", r.version, true))));
  $("alarms-part").hidden = v.alarms.length === 0;
  $("alarms").replaceChildren(...v.alarms.map((a) => make("li", {}, make("strong", {}, a.node), " ", make("span", {}, a.says), " ", make("em", {}, a.cure))));
  $("checks-part").hidden = v.checks.length === 0;
  $("checks").replaceChildren(...v.checks.map((c) => make("div", { "data-level": c.level }, make("dt", {}, c.name), make("dd", {}, c.text + (c.at ? ", " + clock(c.at) : "")))));
  $("epochs").replaceChildren(...v.epochs.map((e) => make("tr", {}, make("th", { scope: "row", class: "n" }, String(e.epoch)), cell("Active", e.holder), cell("Since", clock(e.time)),
    cell("Promotion time", (e.took_ms ? e.took_ms.toFixed(0) + " ms" : "–") + (e.lost ? ", data loss allowed" : ""), true))));
  $("events").replaceChildren(...v.events.map((e) => make("li", {}, make("time", {}, clock(e.time)), " ", make("b", {}, e.kind), " ", e.text)));
}

const points = []; // {at, committed, behind: {node: records}}
function addPoint(v) {
  const committed = Math.max(0, ...v.nodes.map((n) => n.committed));
  const behind = {};
  for (const n of v.nodes) if (n.role === "standby") behind[n.name] = n.behind;
  const last = points.at(-1), at = new Date(v.time).getTime();
  if (last && at <= last.at) return;
  const rate = last ? Math.max(0, (committed - last.committed) * 1000 / (at - last.at)) : 0;
  points.push({ at, committed, rate, behind });
  if (points.length > maxPoints) points.shift();
}

function draw(svg, lines) {
  const top = Math.max(1, ...lines.flat());
  svg.replaceChildren(...lines.map((line, i) => {
    const p = document.createElementNS("http://www.w3.org/2000/svg", "polyline");
    p.setAttribute("class", "c" + (i % 4));
    p.setAttribute("points", line.map((y, x) => (300 - (line.length - 1 - x) * 300 / (maxPoints - 1)).toFixed(1) + "," + (77 - y * 74 / top).toFixed(1)).join(" "));
    return p;
  }));
}

function drawCharts() {
  if (points.length < 2) return;
  $("curves").hidden = false;
  const rates = points.slice(1).map((p) => p.rate);
  $("rate").textContent = Math.round(rates.at(-1)).toLocaleString("en");
  draw($("writes"), [rates]);
  const names = [...new Set(points.flatMap((p) => Object.keys(p.behind)))].sort();
  draw($("lag"), names.map((n) => points.map((p) => p.behind[n] ?? 0)));
  $("legend").replaceChildren(...names.map((n, i) => make("span", { class: "c" + (i % 4) }, n)));
}

async function look() {
  try {
    const answer = await fetch("view.json", { signal: AbortSignal.timeout(5 * refreshMs) });
    if (!answer.ok) throw new Error(answer.statusText);
    const v = await answer.json();
    show(v);
    addPoint(v);
    drawCharts();
  } catch {
    $("verdict").dataset.level = "bad";
    $("title").textContent = "This node is unreachable.";
    $("text").textContent = "The data below is out of date. Open the status page of another node.";
  }
}
async function repeat() {
  if (!document.hidden) await look();
  setTimeout(repeat, refreshMs);
}
repeat();
