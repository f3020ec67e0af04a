"use strict";
// The page is complete without this script, which keeps it up to date.
const refreshMs = 2000;

// update makes a node equal to next. It changes only what differs, which preserves the focus, the
// selection and open details, and lets screen readers announce only news.
function update(node, next) {
  if (node.isEqualNode(next)) return;
  if (node.nodeName !== next.nodeName) return node.replaceWith(next);
  if (node.nodeType !== Node.ELEMENT_NODE) return void (node.nodeValue = next.nodeValue);
  for (const { name } of [...node.attributes]) if (name !== "open" && !next.hasAttribute(name)) node.removeAttribute(name);
  for (const { name, value } of next.attributes) if (node.getAttribute(name) !== value) node.setAttribute(name, value);
  const children = [...node.childNodes], wanted = [...next.childNodes];
  wanted.forEach((child, i) => (children[i] ? update(children[i], child) : node.append(child)));
  children.slice(wanted.length).forEach((child) => child.remove());
}

function showUnreachable() {
  const title = "This node is unreachable.";
  if (document.title === title) return;
  document.querySelector("main").className = "stale";
  document.getElementById("verdict").dataset.level = "bad";
  document.title = document.getElementById("title").textContent = title;
  document.getElementById("text").textContent = "The data below is out of date. Open the status page of another node.";
}

async function look() {
  try {
    const answer = await fetch(location.pathname, { signal: AbortSignal.timeout(5 * refreshMs) });
    if (!answer.ok) throw new Error(answer.statusText);
    const next = new DOMParser().parseFromString(await answer.text(), "text/html");
    document.title = next.title;
    for (const part of ["header", "main"]) update(document.querySelector(part), next.querySelector(part));
  } catch {
    showUnreachable();
  }
}

async function repeat() {
  if (!document.hidden) await look();
  setTimeout(repeat, refreshMs);
}
setTimeout(repeat, refreshMs);
