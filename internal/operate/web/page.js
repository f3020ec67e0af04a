"use strict";
// The page is whole without this. Here it is kept up to date, and the curves are drawn.
const every = 2000, most = 150; // milliseconds; points of a curve: five minutes
const $ = (id) => document.getElementById(id);
const clock = (t) => (!t || t.startsWith("0001") ? "–" : t.slice(0, 19).replace("T", " ") + " UTC");

// make returns an element with texts and elements in it; text never becomes markup.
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
  for (const id of ["title", "text"]) if ($(id).textContent !== v[id]) $(id).textContent = v[id]; // said aloud only when it changes
  $("rows").replaceChildren(...v.nodes.map((n) => make("tr", { "data-level": n.level }, make("th", { scope: "row" }, n.name),
    make("td", { "data-name": "Role" }, make("span", { class: "role", "data-role": n.role }, n.role)),
    cell("Copy", n.copy), cell("Behind", n.behind, true), cell("Keys", n.keys, true), cell("Clients", n.clients, true))));
  $("alarms-part").hidden = v.alarms.length === 0;
  $("alarms").replaceChildren(...v.alarms.map((a) => make("li", {}, make("strong", {}, a.node), " ", make("span", {}, a.says), " ", make("em", {}, a.cure))));
  $("checks-part").hidden = v.checks.length === 0;
  $("checks").replaceChildren(...v.checks.map((c) => make("div", { "data-level": c.level }, make("dt", {}, c.name), make("dd", {}, c.text + (c.at ? ", " + clock(c.at) : "")))));
  $("epochs").replaceChildren(...v.epochs.map((e) => make("tr", {}, make("th", { scope: "row", class: "n" }, String(e.epoch)), cell("Active", e.holder), cell("Since", clock(e.time)),
    cell("Took over in", (e.took_ms ? e.took_ms.toFixed(0) + " ms" : "–") + (e.lost ? ", with loss" : ""), true))));
  $("events").replaceChildren(...v.events.map((e) => make("li", {}, make("time", {}, clock(e.time)), " ", make("b", {}, e.kind), " ", e.text)));
}

const points = []; // {at, committed, behind: {node: records}}
function note(v) {
  const committed = Math.max(0, ...v.nodes.map((n) => n.committed));
  const behind = {};
  for (const n of v.nodes) if (n.role === "standby") behind[n.name] = n.behind;
  const last = points.at(-1), at = new Date(v.time).getTime();
  if (last && at <= last.at) return;
  const rate = last ? Math.max(0, (committed - last.committed) * 1000 / (at - last.at)) : 0;
  points.push({ at, committed, rate, behind });
  if (points.length > most) points.shift();
}

function draw(svg, lines) {
  const top = Math.max(1, ...lines.flat());
  svg.replaceChildren(...lines.map((line, i) => {
    const p = document.createElementNS("http://www.w3.org/2000/svg", "polyline");
    p.setAttribute("class", "c" + (i % 4));
    p.setAttribute("points", line.map((y, x) => (300 - (line.length - 1 - x) * 300 / (most - 1)).toFixed(1) + "," + (77 - y * 74 / top).toFixed(1)).join(" "));
    return p;
  }));
}

function curves() {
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
    const answer = await fetch("view.json", { signal: AbortSignal.timeout(5 * every) });
    if (!answer.ok) throw new Error(answer.statusText);
    const v = await answer.json();
    show(v);
    note(v);
    curves();
  } catch {
    $("verdict").dataset.level = "bad";
    $("title").textContent = "This node does not answer.";
    $("text").textContent = "What stands below is old. Open the page of another node.";
  }
}
async function repeat() {
  if (!document.hidden) await look();
  setTimeout(repeat, every);
}
repeat();
