// Keeps the dashboard moving. The server sends it as HTML, once a second.
const dashboard = document.getElementById("dashboard");
const connection = document.getElementById("connection");
const pause = document.getElementById("pause");

/** The pause before a new attempt. Browsers do not retry by themselves after an error response. */
const RETRY_MS = 3000;

let isPaused = false;
let events;
let retry;
let updated = new Date();

/** Listens only while the page is visible, because browsers open at most six connections to one server. */
function connect() {
  events?.close();
  clearTimeout(retry);
  if (isPaused || document.hidden) return;
  events = new EventSource(new URL("events", import.meta.url));
  events.onmessage = ({ data }) => show(data);
  events.onerror = () => {
    events.close();
    retry = setTimeout(connect, RETRY_MS);
    const warning = `The gateway does not respond. These figures are from ${updated.toLocaleTimeString()}.`;
    if (connection.textContent !== warning) connection.textContent = warning;
    dashboard.classList.add("stale");
  };
}

/** Replaces only the parts that have changed, so that a selection in the others stays. */
function show(html) {
  const next = document.createElement("template");
  next.innerHTML = html;
  const parts = [...next.content.children];
  [...dashboard.children].forEach((part, place) => part.isEqualNode(parts[place]) || part.replaceWith(parts[place]));
  dashboard.classList.remove("stale");
  connection.textContent = "";
  updated = new Date();
}

pause.hidden = false;
pause.addEventListener("click", () => {
  isPaused = !isPaused;
  pause.textContent = isPaused ? "Resume updates" : "Pause updates";
  connect();
});
document.addEventListener("visibilitychange", connect);
connect();
