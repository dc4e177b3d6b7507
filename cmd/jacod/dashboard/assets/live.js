// Keeps the page up to date: whenever the server sends a change event, the script fetches the page
// again. The script also holds the session of the loopback dashboard.
"use strict";

const live = document.getElementById("live");
document.documentElement.classList.add("script");

function showConnection(text, on) {
  live.textContent = text;
  live.classList.toggle("on", on);
}

// Patches the element current to match the element fresh. Unchanged nodes are left in place, which
// preserves focus, input, selection and scroll position. Siblings with an id are matched by that id.
function patch(current, fresh) {
  for (const { name, value } of [...fresh.attributes]) {
    if (current.getAttribute(name) !== value) current.setAttribute(name, value);
  }
  for (const { name } of [...current.attributes]) {
    if (!fresh.hasAttribute(name) && !(current.localName === "details" && name === "open")) current.removeAttribute(name);
  }
  const known = new Map([...current.children].filter((e) => e.id).map((e) => [e.id, e]));
  const wanted = new Set([...fresh.children].map((e) => e.id));
  let at = current.firstChild;
  for (const next of [...fresh.childNodes]) {
    while (at && at.id && !wanted.has(at.id)) { // the new page lacks this element
      const gone = at;
      at = at.nextSibling;
      gone.remove();
    }
    const same = next.id ? known.get(next.id) : at && !at.id && at.nodeName === next.nodeName ? at : null;
    if (!same) {
      current.insertBefore(next, at);
      continue;
    }
    if (same === at) at = at.nextSibling;
    else current.insertBefore(same, at);
    if (same.nodeType === Node.ELEMENT_NODE) patch(same, next);
    else if (same.data !== next.data) {
      same.data = next.data;
      if (current.classList.contains("state")) highlight(current);
    }
  }
  while (at) {
    const gone = at;
    at = at.nextSibling;
    gone.remove();
  }
}

// Briefly highlights an element whose state has changed.
function highlight(element) {
  if (matchMedia("(prefers-reduced-motion: reduce)").matches) return;
  element.animate([{ backgroundColor: "color-mix(in srgb, currentColor 25%, transparent)" }, { backgroundColor: "transparent" }], 1500);
}

// The loopback dashboard has no session cookie, because browsers send the cookies of localhost to
// every port. sessionStorage is private to one port. On the routed dashboard it stays empty.
const sessionKey = "jaco-session";

function storedSession() {
  try {
    return sessionStorage.getItem(sessionKey);
  } catch {
    return null; // the browser blocks storage for this site
  }
}

function sessionHeaders() {
  const key = storedSession();
  return key ? { "Jaco-Session": key } : {};
}

// loginProblem is why the last login failed. It is shown again after each refresh.
let loginProblem = "";

function showLoginProblem() {
  const problem = document.getElementById("problem");
  if (problem && loginProblem) problem.textContent = loginProblem;
}

async function logIn(form) {
  const body = new URLSearchParams(new FormData(form));
  form.reset();
  try {
    const response = await fetch("/login", { method: "POST", headers: { Accept: "text/plain" }, body });
    const text = await response.text();
    if (!response.ok) throw new Error(text);
    sessionStorage.setItem(sessionKey, text);
    loginProblem = "";
  } catch (error) {
    loginProblem = error.message;
  }
  refresh();
}

async function logOut() {
  const headers = sessionHeaders();
  sessionStorage.removeItem(sessionKey);
  await fetch("/logout", { method: "POST", headers, redirect: "manual" }).catch(() => {});
  location.reload();
}

document.addEventListener("submit", (event) => {
  const action = event.target.getAttribute("action");
  if (action === "/login") {
    event.preventDefault();
    logIn(event.target);
  } else if (action === "/logout" && storedSession()) {
    event.preventDefault();
    logOut();
  }
});

let refreshing = false, queued = false;

async function refresh() {
  if (refreshing) { queued = true; return; }
  refreshing = true;
  try {
    const response = await fetch(location.href, { credentials: "same-origin", headers: sessionHeaders() });
    const page = new DOMParser().parseFromString(await response.text(), "text/html");
    if (!page.querySelector("main")) throw new Error("no page");
    if (!page.querySelector("header nav")) { // the session of the routed dashboard has ended
      location.reload();
      return;
    }
    const focus = document.activeElement;
    for (const part of ["header nav", "main", "footer"]) {
      const current = document.querySelector(part), fresh = page.querySelector(part);
      if (current && fresh) patch(current, fresh);
    }
    if (focus !== document.activeElement && focus.isConnected) focus.focus({ preventScroll: true });
    document.title = page.title;
    showLoginProblem();
    const streaming = events?.readyState === EventSource.OPEN;
    showConnection(streaming ? "live" : "updates paused", streaming);
  } catch {
    showConnection("node not responding", false);
  }
  refreshing = false;
  if (queued) { queued = false; refresh(); }
}

// Searches as the user types, and keeps the query in the URL.
let typing = 0;
function search(form) {
  const fields = [...new FormData(form)].filter(([, value]) => value !== "");
  history.replaceState(null, "", form.getAttribute("action") + (fields.length ? "?" + new URLSearchParams(fields) : ""));
  refresh();
}
document.addEventListener("input", (event) => {
  const form = event.target.form;
  if (!form || form.getAttribute("role") !== "search") return;
  clearTimeout(typing);
  typing = setTimeout(search, 150, form);
});
document.addEventListener("submit", (event) => {
  if (event.target.getAttribute("role") !== "search") return;
  event.preventDefault();
  clearTimeout(typing);
  search(event.target);
});

// Follows a link that only changes the query of this page, without a reload or a scroll.
document.addEventListener("click", (event) => {
  const link = event.target.closest("a[data-in-place]");
  if (!link || event.ctrlKey || event.metaKey || event.shiftKey || event.altKey) return;
  event.preventDefault();
  history.replaceState(null, "", link.pathname + link.search);
  refresh();
});

document.addEventListener("click", async (event) => {
  const button = event.target.closest("button.copy");
  if (!button) return;
  try {
    await navigator.clipboard.writeText(button.previousElementSibling.textContent);
    button.textContent = "Copied";
  } catch {
    getSelection().selectAllChildren(button.previousElementSibling);
    button.textContent = "Selected";
  }
  setTimeout(() => { button.textContent = "Copy"; }, 2000);
});

// Formats a duration. It must match display.Duration in cluster/display.
function formatDuration(seconds) {
  if (seconds < 60) return Math.floor(seconds) + " s";
  if (seconds < 7200) return Math.floor(seconds / 60) + " min";
  if (seconds < 172800) return Math.floor(seconds / 3600) + " h";
  return Math.floor(seconds / 86400) + " days";
}
setInterval(() => {
  for (const time of document.querySelectorAll("main time")) {
    const since = (Date.now() - Date.parse(time.dateTime)) / 1000;
    const text = since < 0 ? "in " + formatDuration(-since) : formatDuration(since) + " ago";
    if (time.textContent !== text) time.textContent = text;
  }
}, 5000);

// Refreshes pages whose data changes without a change event, every data-refresh seconds.
let waited = 0;
setInterval(() => {
  const interval = Number(document.querySelector("main").dataset.refresh);
  if (document.hidden || !interval || ++waited < interval) return;
  waited = 0;
  refresh();
}, 1000);

// A hidden page closes its event stream, because browsers allow only six connections per server.
let events = null;
function listen() {
  if (document.hidden) {
    if (events) events.close();
    events = null;
    return;
  }
  if (events) return;
  events = new EventSource("/events");
  events.onopen = refresh; // catch up on changes made while the stream was closed
  events.onmessage = refresh;
  // The stream also ends when the session expires. Fetching the page tells that apart from a node
  // that is down, and leads to the login form.
  events.onerror = () => {
    if (live.classList.contains("on")) showConnection("updates paused", false);
    refresh();
  };
}
document.addEventListener("visibilitychange", listen);
listen();
