// Keeps the page up to date: whenever the server sends a change event, the script fetches the page
// again. The script also holds the session of the loopback dashboard.
"use strict";

const live = document.getElementById("live");
document.documentElement.classList.add("script");

function say(text, on) {
  live.textContent = text;
  live.classList.toggle("on", on);
}

// Patches the element "was" to match the element "is". Unchanged nodes are left in place, which
// preserves focus, input, selection and scroll position. Siblings with an id are matched by that id.
function update(was, is) {
  for (const { name, value } of [...is.attributes]) {
    if (was.getAttribute(name) !== value) was.setAttribute(name, value);
  }
  for (const { name } of [...was.attributes]) {
    if (!is.hasAttribute(name) && !(was.localName === "details" && name === "open")) was.removeAttribute(name);
  }
  const known = new Map([...was.children].filter((e) => e.id).map((e) => [e.id, e]));
  const wanted = new Set([...is.children].map((e) => e.id));
  let at = was.firstChild;
  for (const next of [...is.childNodes]) {
    while (at && at.id && !wanted.has(at.id)) { // the new page lacks this element
      const gone = at;
      at = at.nextSibling;
      gone.remove();
    }
    const same = next.id ? known.get(next.id) : at && !at.id && at.nodeName === next.nodeName ? at : null;
    if (!same) {
      was.insertBefore(next, at);
      continue;
    }
    if (same === at) at = at.nextSibling;
    else was.insertBefore(same, at);
    if (same.nodeType === Node.ELEMENT_NODE) update(same, next);
    else if (same.data !== next.data) {
      same.data = next.data;
      if (was.classList.contains("state")) point(was);
    }
  }
  while (at) {
    const gone = at;
    at = at.nextSibling;
    gone.remove();
  }
}

// Briefly highlights an element whose state has changed.
function point(element) {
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
    const answer = await fetch("/login", { method: "POST", headers: { Accept: "text/plain" }, body });
    const text = await answer.text();
    if (!answer.ok) throw new Error(text);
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

let busy = false, again = false;

async function refresh() {
  if (busy) { again = true; return; }
  busy = true;
  try {
    const answer = await fetch(location.href, { credentials: "same-origin", headers: sessionHeaders() });
    const page = new DOMParser().parseFromString(await answer.text(), "text/html");
    if (!page.querySelector("main")) throw new Error("no page");
    if (!page.querySelector("header nav")) { // the session of the routed dashboard has ended
      location.reload();
      return;
    }
    const focus = document.activeElement;
    for (const part of ["header nav", "main", "footer"]) {
      const was = document.querySelector(part), is = page.querySelector(part);
      if (was && is) update(was, is);
    }
    if (focus !== document.activeElement && focus.isConnected) focus.focus({ preventScroll: true });
    document.title = page.title;
    showLoginProblem();
    say("live", true);
  } catch {
    say("the node does not answer", false);
  }
  busy = false;
  if (again) { again = false; refresh(); }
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

// Formats a duration. It must match span in functions.go.
function span(seconds) {
  if (seconds < 60) return Math.floor(seconds) + " s";
  if (seconds < 7200) return Math.floor(seconds / 60) + " min";
  if (seconds < 172800) return Math.floor(seconds / 3600) + " h";
  return Math.floor(seconds / 86400) + " days";
}
setInterval(() => {
  for (const time of document.querySelectorAll("main time")) {
    const since = (Date.now() - Date.parse(time.dateTime)) / 1000;
    const text = since < 0 ? "in " + span(-since) : span(since) + " ago";
    if (time.textContent !== text) time.textContent = text;
  }
}, 5000);

// Refreshes pages whose data changes without a change event, every data-soft seconds.
let waited = 0;
setInterval(() => {
  const soft = Number(document.querySelector("main").dataset.soft);
  if (document.hidden || !soft || ++waited < soft) return;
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
  events.onerror = () => say("the node does not answer", false);
}
document.addEventListener("visibilitychange", listen);
listen();
