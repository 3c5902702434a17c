// @ts-check
// Refreshes the changing parts of a page, streams searches and live views, and converts times to the viewer's zone.
// The server renders all HTML.
"use strict";

/** The first refresh comes early, because a rate needs two samples. Times are in ms. */
const firstRefresh = 1200, refreshPause = 2500;
/** A slow page is refreshed less often, so that it keeps the cluster busy for at most a fifth of the time. */
const pausePerWork = 4;
/** The overview checks all groups, and often stays open all day. It names the address of its refreshes. */
const overviewPause = 15000, overviewSource = document.querySelector("[data-source]")?.getAttribute("data-source");

/**
 * Shows a notice that explains why the page is out of date. An empty reason hides the notice.
 * @param {string} why
 */
function showStale(why) {
  const note = document.getElementById("stale");
  if (!note) return;
  note.hidden = !why;
  note.textContent = why && `This page is out of date. ${why}`;
}

/**
 * Parses a response as HTML. For an error response, throws an Error with the page's message.
 * @param {Response} response
 * @returns {Promise<Document>}
 */
async function pageOf(response) {
  const page = new DOMParser().parseFromString(await response.text(), "text/html");
  if (response.ok) return page;
  const problem = page.getElementById("problem"), isText = response.headers.get("Content-Type")?.startsWith("text/plain");
  // A proxy for single sign-on responds with its own sign-in page once its session has ended.
  if (!problem && !isText && [401, 403].includes(response.status)) throw new Error("You are signed out. Reload the page to sign in.");
  throw new Error((problem ?? page.body).textContent ?? "");
}

/**
 * @param {unknown} error
 * @returns {string}
 */
const errorText = (error) => (error instanceof Error && !(error instanceof TypeError) ? error.message : "The console is not responding.");

/**
 * Patches shown to match fresh. Applying only the differences preserves focus, selection, scrolling and open details.
 * @param {Node} shown
 * @param {Node} fresh
 */
function update(shown, fresh) {
  if (shown.nodeName !== fresh.nodeName) {
    shown.parentNode?.replaceChild(document.importNode(fresh, true), shown);
  } else if (shown instanceof Element && fresh instanceof Element) {
    for (const name of new Set([...shown.getAttributeNames(), ...fresh.getAttributeNames()])) {
      const value = fresh.getAttribute(name);
      if (name === "open" || value === shown.getAttribute(name)) continue;
      if (value === null) shown.removeAttribute(name);
      else shown.setAttribute(name, value);
    }
    fresh.childNodes.forEach((child, i) => (shown.childNodes[i] ? update(shown.childNodes[i], child) : shown.append(document.importNode(child, true))));
    while (shown.childNodes.length > fresh.childNodes.length) shown.lastChild?.remove();
  } else if (shown.nodeValue !== fresh.nodeValue) {
    shown.nodeValue = fresh.nodeValue;
  }
}

/**
 * Returns the viewer's wall clock at an instant, as YYYY-MM-DDTHH:MM:SS.mmm.
 * @param {Date} at
 */
const wallClock = (at) => new Date(at.getTime() - at.getTimezoneOffset() * 60_000).toISOString().slice(0, -1);

/**
 * Shows the times within root in the viewer's zone.
 * @param {ParentNode} root
 */
function localizeTimes(root) {
  for (const label of root.querySelectorAll("[data-zone]")) label.textContent = Intl.DateTimeFormat().resolvedOptions().timeZone ?? "local time";
  for (const time of root.querySelectorAll("time")) {
    const at = new Date(time.dateTime);
    if (time.title || isNaN(at.getTime())) continue;
    // The tooltip tells apart the two hours that look the same when daylight saving time ends.
    time.title = `${time.textContent} UTC`;
    time.textContent = wallClock(at).replace("T", " ");
  }
}

/**
 * Lets the viewer edit a time in their own zone. The server sends and receives it in UTC.
 * @param {HTMLInputElement} field
 */
function localizeField(field) {
  const utc = field.defaultValue;
  if (utc) field.defaultValue = wallClock(new Date(`${utc}Z`));
  const shown = new Date(field.defaultValue).getTime();
  field.addEventListener("input", () => {
    const at = new Date(field.value), exists = !field.value || (!isNaN(at.getTime()) && wallClock(at).startsWith(field.value));
    field.setCustomValidity(exists ? "" : "This time does not exist in your time zone. Clocks skip an hour when daylight saving time starts.");
  });
  field.form?.addEventListener("formdata", ({ formData }) => {
    const at = new Date(field.value);
    // An unchanged field keeps its instant, even in an hour that occurs twice.
    if (field.value) formData.set(field.name, at.getTime() === shown ? `${utc}Z` : at.toISOString().replace(".000", ""));
  });
}

/** Refreshes the page periodically while it is visible. */
async function refresh() {
  const began = performance.now();
  if (!document.hidden) {
    try {
      const address = new URL(overviewSource ?? location.href, location.href);
      address.searchParams.set("refresh", "1");
      const page = await pageOf(await fetch(address.origin + address.pathname + address.search));
      localizeTimes(page);
      for (const part of document.querySelectorAll("[data-live]")) {
        const fresh = page.getElementById(part.id);
        if (fresh) update(part, fresh);
      }
      showStale("");
    } catch (error) {
      showStale(errorText(error));
    }
  }
  setTimeout(refresh, Math.max(overviewSource ? overviewPause : refreshPause, pausePerWork * (performance.now() - began)));
}

/** @typedef {{row?: string, problem?: string, summary?: string, done?: number, total?: number, end?: boolean, parts?: Record<string, string>}} StreamEvent */

/**
 * Yields the lines of a stream.
 * @param {ReadableStream<Uint8Array>} body
 * @returns {AsyncGenerator<StreamEvent>}
 */
async function* eventsOf(body) {
  const reader = body.getReader(), decoder = new TextDecoder();
  let rest = "";
  for (let part = await reader.read(); !part.done; part = await reader.read()) {
    const lines = (rest + decoder.decode(part.value, { stream: true })).split("\n");
    rest = lines.pop() ?? "";
    for (const line of lines) yield JSON.parse(line);
  }
}

/** @param {string} text */
function addProblem(text) {
  const note = document.createElement("p");
  note.className = "note bad";
  note.textContent = text;
  document.getElementById("problems")?.append(note);
}

/**
 * Shows the records of a search or a live view as they arrive.
 * @param {HTMLElement} list
 */
async function follow(list) {
  const progress = /** @type {HTMLProgressElement} */ (document.getElementById("progress"));
  const stop = /** @type {HTMLButtonElement} */ (document.getElementById("stop"));
  const summary = /** @type {HTMLElement} */ (document.getElementById("summary"));
  const control = new AbortController();
  stop.addEventListener("click", () => control.abort());
  addEventListener("pagehide", () => control.abort());
  try {
    const response = await fetch(location.origin + list.dataset.stream, { signal: control.signal });
    if (!response.ok || !response.body) return void (await pageOf(response));
    let ended = false;
    for await (const event of eventsOf(response.body)) {
      if (event.row) list.insertAdjacentHTML("newestFirst" in list.dataset ? "afterbegin" : "beforeend", event.row);
      if (event.row) localizeTimes(("newestFirst" in list.dataset ? list.firstElementChild : list.lastElementChild) ?? list);
      for (const [id, html] of Object.entries(event.parts ?? {})) {
        const part = document.getElementById(id);
        if (part) part.innerHTML = html;
      }
      if (list.children.length > Number(list.dataset.limit)) list.lastElementChild?.remove();
      if (event.problem) addProblem(event.problem);
      if (event.summary) summary.textContent = event.summary;
      if (event.total) progress.value = (event.done ?? 0) / event.total;
      ended = event.end ?? false;
    }
    if (!ended) addProblem("The console has stopped responding.");
  } catch (error) {
    if (control.signal.aborted) summary.textContent = `Stopped. ${summary.textContent}`;
    else addProblem(errorText(error));
  } finally {
    progress.hidden = stop.hidden = true;
  }
}

/**
 * Fills a section whose content must not hold up the page. It is not refreshed, because each read is audited.
 * @param {HTMLElement} part
 */
async function loadPart(part) {
  const note = document.createElement("p");
  note.className = "quiet";
  note.textContent = "Loading…";
  part.replaceChildren(note);
  try {
    const page = await pageOf(await fetch(location.origin + part.dataset.load));
    localizeTimes(page);
    const fresh = page.getElementById(part.id);
    if (!fresh) throw new Error("Reload the page.");
    part.replaceChildren(...fresh.childNodes);
  } catch (error) {
    note.className = "note";
    note.textContent = `Not shown. ${errorText(error)}`;
  }
}

/**
 * Shows only the form fields that apply to the selected option.
 * @param {HTMLSelectElement} choice
 */
function showFieldsOf(choice) {
  for (const field of choice.form?.querySelectorAll("label") ?? []) {
    if (field.dataset.for) field.hidden = !field.dataset.for.split(" ").includes(choice.value);
  }
}

// A rejected form is shown at the URL of its action, which could be neither reloaded nor refreshed.
if (document.body.dataset.address) history.replaceState(null, "", document.body.dataset.address);
for (const choice of document.querySelectorAll("select")) {
  if (!("chooses" in choice.dataset)) continue;
  showFieldsOf(choice);
  choice.addEventListener("change", () => showFieldsOf(choice));
}
localizeTimes(document);
for (const field of document.querySelectorAll("input")) {
  if (field.type === "datetime-local") localizeField(field);
}
const records = document.getElementById("records");
if (records?.dataset.stream) void follow(records);
const newest = document.getElementById("newest");
if (newest?.dataset.load) void loadPart(newest);
if (document.querySelector("[data-live]")) setTimeout(refresh, overviewSource ? overviewPause : firstRefresh);
