// Walks through the console in headless Chromium; see main.go. It prints one line per check, and exits with code 1 if
// one fails.
import assert from "node:assert/strict";
import { execFile, execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { promisify } from "node:util";
import axe from "axe-core";
import { chromium } from "playwright-core";

const { OTTLA, EMPTY_CONSOLE, OTTLA_CONSOLE, SECURED_CONSOLE, KAFKA_CONSOLE, OTTLA_TEAM_CONSOLE, KAFKA_TEAM_CONSOLE, PICTURES } = process.env;
const executablePath = process.env.CHROMIUM ?? execFileSync("sh", ["-c", "command -v chromium"], { encoding: "utf8" }).trim();
const browser = await chromium.launch({ executablePath, args: ["--no-proxy-server", "--host-resolver-rules=MAP tools.example.com 127.0.0.1"] });
const desk = { viewport: { width: 1200, height: 800 } }, phone = { viewport: { width: 390, height: 844 }, isMobile: true, hasTouch: true };
let passed = 0, failed = 0;

// check opens a console and runs the steps. It also fails if the page throws an error, violates its Content Security
// Policy, or sends a request to another origin.
async function check(name, address, options, steps) {
  const context = await browser.newContext({ ...options, ignoreHTTPSErrors: true }), problems = [], began = Date.now();
  const page = await context.newPage();
  page.setDefaultTimeout(20_000);
  page.on("pageerror", (e) => problems.push(e.message));
  page.on("dialog", (d) => problems.push("a script of a record has run") && d.dismiss());
  page.on("console", (m) => m.text().includes("Content Security Policy") && problems.push(m.text()));
  page.on("request", (r) => r.url().startsWith(address) || problems.push(`asks for ${r.url()}`));
  try {
    await page.goto(address);
    await steps(page);
    assert.deepEqual(problems, []);
    console.log(`PASS ${name} (${((Date.now() - began) / 1000).toFixed(1)} s)`);
    passed++;
  } catch (e) {
    console.log(`FAIL ${name}: ${e.message}\n     at ${page.url()}: ${(await page.locator("body").innerText()).replace(/\s+/g, " ").slice(0, 1500)}`);
    failed++;
  }
  await context.close();
}

const says = (page, text) => page.locator("main").getByText(text).first().waitFor();
const follow = (page, name) => page.getByRole("link", { name, exact: true }).first().click();
const press = (page, name) => page.getByRole("button", { name, exact: true }).click();
const fill = (page, label, text) => page.getByLabel(label).filter({ visible: true }).first().fill(text);
const unfold = (page, text) => page.locator("summary", { hasText: text }).click();
const choose = (page, name, value) => page.locator(`select[name=${name}]`).selectOption(value);
// paste runs commands from a page in a shell.
const paste = (commands, cwd) => promisify(execFile)("bash", ["-ec", `ottla() { "$0" "$@"; }\n${commands}`, resolve(OTTLA)], { cwd, timeout: 60_000 });

// looksRight checks that the page fits the screen and passes axe's accessibility checks.
async function looksRight(page, picture) {
  await page.waitForLoadState();
  assert.ok((await page.evaluate(() => document.documentElement.scrollWidth)) <= page.viewportSize().width, "the page is wider than the screen");
  if (!(await page.evaluate(() => "axe" in window))) await page.evaluate(axe.source);
  const { violations } = await page.evaluate(() => axe.run({ runOnly: ["wcag2a", "wcag2aa"], preload: false }));
  assert.deepEqual(violations.map((v) => `${v.id}: ${v.nodes[0].html}`), []);
  if (PICTURES) await page.screenshot({ path: join(PICTURES, `${picture}.png`) });
}

// looksRightEverywhere is looksRight on a desk and a phone, light and dark, for a page that takes several steps to reach.
// The short form covers each size and each scheme once.
async function looksRightEverywhere(page, cluster, picture) {
  const looks = [["phone", "dark"], ...(KAFKA_CONSOLE ? [["phone", "light"], ["desk", "dark"]] : []), ["desk", "light"]];
  for (const [device, colorScheme] of looks) {
    await page.setViewportSize({ desk, phone }[device].viewport);
    await page.emulateMedia({ colorScheme });
    await looksRight(page, `${cluster}-${device}-${colorScheme}-${picture}`);
  }
}

// rejected checks that a form has come back with the reason in view, and with the given values in its fields.
async function rejected(page, reason, fields) {
  await page.locator("#problem", { hasText: reason }).waitFor();
  await page.waitForFunction(() => {
    const { top, bottom } = document.getElementById("problem").getBoundingClientRect();
    return top >= 0 && bottom <= innerHeight;
  });
  for (const [name, value] of Object.entries(fields)) assert.equal(await page.locator(`#problem + form [name=${name}]`).inputValue(), value, name);
}

async function signIn(page, user, password = user) {
  await fill(page, "Name", user);
  await fill(page, "Password", password);
  await press(page, "Sign in");
}

async function signOut(page) {
  await press(page, "Sign out");
  await says(page, "You are not signed in.");
  assert.deepEqual(await page.context().cookies(), []);
}

// noBlankRows checks that no cell outside the screen makes a row of a list taller than its visible cells need.
async function noBlankRows(page) {
  const blank = await page.evaluate(() => [...document.querySelectorAll(".wide:not(.prose) tbody tr")].filter((row) => {
    const heights = [...row.cells].filter((cell) => cell.getBoundingClientRect().left < innerWidth).map((cell) => {
      const content = document.createRange();
      content.selectNodeContents(cell);
      return content.getBoundingClientRect().height;
    });
    return row.offsetHeight > Math.max(...heights) + 30;
  }).map((row) => row.cells[0].innerText));
  assert.deepEqual(blank, []);
}

async function mainPages(page, name, dark) {
  // The overview waits only three seconds for the sizes, which the brokers can miss while the browser has both cores.
  const figures = () => page.locator(".figures").innerText(), end = Date.now() + 20_000;
  while ((await figures()).includes("could not be measured") && Date.now() < end) await page.reload();
  await says(page, name.startsWith("kafka") ? "Only Ottla reports leaks" : "has lost 50 records");
  assert.match(await figures(), /Brokers\s+\d+\s+Topics\s+[1-9].*Stored\s+[1-9]/s);
  assert.equal(await page.locator("figcaption", { hasText: "New producers" }).count(), name.startsWith("kafka") ? 0 : 1);
  await looksRight(page, `${name}-overview`);
  await follow(page, "Producers");
  await says(page, "Investigation");
  const [red] = (await page.evaluate(() => getComputedStyle(document.body).backgroundColor)).match(/\d+/g).map(Number);
  assert.equal(red < 128, dark);
  await looksRight(page, `${name}-producers`);
  await follow(page, "Topics");
  await says(page, "billing 2,100");
  await looksRight(page, `${name}-topics`);
  await noBlankRows(page);
  await follow(page, "orders");
  await says(page, "billing is 2,100 behind");
  await page.locator("#newest .record").nth(4).waitFor();
  await looksRight(page, `${name}-topic`);
  await follow(page, "Messages");
  await follow(page, "orders");
  await says(page, "Records shown: 50.");
  await looksRight(page, `${name}-messages`);
  await follow(page, "Groups");
  await follow(page, "billing");
  await says(page, "Reset offsets");
  await looksRight(page, `${name}-group`);
  await follow(page, "Broker");
  await says(page, "controller");
  await looksRight(page, `${name}-broker`);
  await follow(page, "Cluster");
  await says(page, name.startsWith("kafka") ? "does not report volumes" : process.env.THROUGH ? "All volumes are served." : "This is a single broker");
  await looksRight(page, `${name}-cluster`);
}

async function search(page) {
  await follow(page, "Messages");
  await follow(page, "orders");
  await fill(page, "Search for", "Zebulon");
  await press(page, "Show");
  await says(page, "Searched 3,000 records and found 1.");
  await says(page, "order-1234");
  const [download] = await Promise.all([page.waitForEvent("download"), follow(page, "CSV")]);
  assert.match(readFileSync(await download.path(), "utf8"), /^partition,.*\n.*order-1234.*Zebulon.*\n$/);
}

async function changes(page) {
  const evil = `<img src=x onerror="alert(1)"><script>alert(2)</script>`;
  await follow(page, "Topics");
  await unfold(page, "Create a topic");
  await page.getByLabel("Name", { exact: true }).fill("notes");
  await press(page, "Create");
  await follow(page, "notes"); // the link may appear only after a refresh
  await fill(page, "Key", "retention.ms");
  await fill(page, "Value", "1h");
  await press(page, "Set");
  await says(page, "The configuration was changed.");
  await follow(page, "Messages of this topic");

  const live = await page.context().newPage();
  await live.goto(page.url());
  await choose(live, "from", "live");
  await press(live, "Show");
  await says(live, "New records: 0");
  await page.locator("textarea[name=value]").fill(evil); // The form is open, because the topic is empty.
  await press(page, "Send");
  await says(page, evil);
  await press(page, "Send again");
  await says(live, "offset 1");
  await says(live, evil);
  await press(live, "Stop");
  await says(live, "Stopped.");

  await follow(page, "Topics");
  await follow(page, "notes");
  await says(page, evil); // among the newest records
  await fill(page, "Key", "cleanup.policy");
  await fill(page, "Value", "compact");
  await press(page, "Set");
  await says(page, "Compaction will delete records");
  await press(page, "Change and allow the deletion");
  await says(page, "The configuration was changed.");
  await unfold(page, "Delete this topic");
  await fill(page, "Type the name", "notes");
  await press(page, "Delete");
  await says(page, "The topic was deleted.");
}

// firstHour starts on an empty broker, and makes a newcomer's mistakes.
async function firstHour(page) {
  await says(page, "There are no topics yet.");
  await looksRightEverywhere(page, "ottla", "start");
  const commands = await page.locator("pre", { hasText: "ottla produce" }).innerText();
  const { stdout } = await paste(commands);
  assert.match(stdout, /^hello$/m);
  await says(page, "The cluster has the topic greetings"); // after a refresh

  await fill(page, "Name of the topic", "my orders");
  await press(page, "Create a topic");
  await rejected(page, "my orders", { name: "my orders" });
  await looksRight(page, "first-name");
  await page.getByLabel("Name", { exact: true }).fill("orders");
  await fill(page, "Retention", "30");
  await press(page, "Create");
  await rejected(page, "has no unit", { name: "orders", retention: "30" });
  await fill(page, "Retention", "30d");
  await press(page, "Create");
  await follow(page, "orders");
  await says(page, /^30 days$/);
  await looksRight(page, "first-topic");
  await fill(page, "Key", "retention.bytes");
  await fill(page, "Value", "1 gig");
  await press(page, "Set");
  await rejected(page, "is not a size", { key: "retention.bytes", value: "1 gig" });
  await page.waitForResponse((response) => response.url().includes("/topic?name=orders&refresh=1") && response.ok());
  await looksRightEverywhere(page, "ottla", "setting");
  await fill(page, "Value", "1GiB");
  await press(page, "Set");
  await says(page, "or 1 GiB for each partition");

  await follow(page, "Messages of this topic");
  await says(page, "This topic has no records.");
  await looksRight(page, "first-no-records");
  await page.locator("textarea[name=value]").fill(`{"id":1,"status":"failed","to":{"city":"K\\u00f6ln"}}`);
  await fill(page, "Headers, one KEY=VALUE", "trace: 7f3a");
  await press(page, "Send");
  await says(page, "See the marked field");
  await looksRight(page, "first-header");
  await fill(page, "Headers, one KEY=VALUE", "trace=7f3a");
  await press(page, "Send");
  await says(page, "The record was sent.");
  await follow(page, "Newest messages");
  for (const part of ["pre.json", ".headers"]) {
    await unfold(page, "offset 0");
    await page.locator(`#records ${part}`).selectText();
    await page.keyboard.press("Control+C");
    await fill(page, "Search for", "");
    await page.keyboard.press("Control+V");
    await Promise.all([page.waitForEvent("load"), press(page, "Show")]);
    await says(page, "Searched 1 record and found 1.");
    await page.locator("#records summary mark").first().waitFor();
    await looksRight(page, `first-search-${part.split(".")[1]}`);
  }
  await fill(page, /^Partition/, "1");
  await press(page, "Show");
  await rejected(page, "Its only partition is 0.", { partition: "1" });
  await looksRight(page, "first-partition");

  await follow(page, "Topics");
  await follow(page, "greetings");
  await unfold(page, "Delete this topic");
  await fill(page, "Type the name", "greeting");
  await press(page, "Delete");
  await rejected(page, "does not match the topic greetings", { confirm: "greeting" });
  await looksRight(page, "first-delete");
  await fill(page, "Type the name", "greetings");
  await press(page, "Delete");
  await says(page, "The topic was deleted.");
  await follow(page, "Producers");
  await says(page, "Investigation");
  assert.equal(await page.getByRole("link", { name: "greetings" }).count(), 0);
  await looksRight(page, "first-producers");
  await follow(page, "Groups");
  await says(page, "There are no groups.");
}

// mistakes follows firstHour. It protects a topic, and undoes a reset of a group whose name is a hazard in a shell.
async function mistakes(page) {
  await follow(page, "Topics");
  await follow(page, "orders");
  await unfold(page, "Protect this topic");
  await press(page, "Protect");
  await says(page, "This topic is protected.");
  await looksRight(page, "protected");
  await follow(page, "Topics");
  await says(page, "orders protected");
  await looksRight(page, "protected-list");
  await follow(page, "orders");
  await fill(page, "Key", "retention.ms");
  await fill(page, "Value", "1h");
  await press(page, "Set");
  await rejected(page, "is protected", { key: "retention.ms", value: "1h" });
  await looksRight(page, "protected-setting");
  await press(page, "Unset retention.ms");
  await rejected(page, "is protected", { key: "retention.ms" });
  await looksRightEverywhere(page, "ottla", "protected-unset");
  await unfold(page, "Delete this topic");
  await says(page, "first lift the protection");
  await unfold(page, "Lift the protection");
  await looksRight(page, "protected-lift");
  await press(page, "Lift");
  await says(page, "Protect this topic");

  const group = `-x <b>$(exit 1); 'y`, broker = (await page.locator(".who").innerText()).trim();
  await promisify(execFile)(OTTLA, ["consume", "orders", `--group=${group}`, "-n", "1", "-b", broker], { timeout: 60_000 });
  await follow(page, "Groups");
  await follow(page, group);
  await press(page, "Preview");
  await press(page, "Reset");
  await says(page, "The offsets were reset.");
  await page.locator("#group .figures dd").first().getByText(/^1$/).waitFor();
  const undo = page.locator("#undo ~ ul li").first(), folder = mkdtempSync(join(tmpdir(), "console-downloads-"));
  try {
    const [download] = await Promise.all([page.waitForEvent("download"), undo.getByRole("link").click()]);
    await download.saveAs(join(folder, download.suggestedFilename()));
    await looksRightEverywhere(page, "ottla", "undo");
    await paste(await undo.locator(".command").innerText(), folder);
  } finally {
    rmSync(folder, { recursive: true });
  }
  await page.locator("#group .figures dd").first().getByText(/^0$/).waitFor(); // after a refresh
}

// resetByKeyboard resets a group's offsets using only the keyboard.
async function resetByKeyboard(page) {
  const reach = async (text) => {
    for (let i = 0; i < 60; i++) {
      await page.keyboard.press("Tab");
      if ((await page.evaluate(() => document.activeElement.ariaLabel ?? document.activeElement.textContent)) === text) return page.keyboard.press("Enter");
    }
    assert.fail(`the Tab key does not reach ${text}`);
  };
  await reach("Groups");
  await says(page, "billing");
  await reach("billing");
  await page.waitForResponse((response) => response.url().includes("/group?name=billing&refresh=1"));
  await reach("Preview");
  await says(page, "would read 900 records again and skip 0");
  await reach("Reset");
  await says(page, "The offsets were reset.");
  await says(page, /^3,000$/);
}

// shareGroup inspects and resets a share group. Only Ottla reports the records in flight.
async function shareGroup(page, cluster) {
  await follow(page, "Topics");
  await says(page, "packers 2,300");
  await follow(page, "Groups");
  await says(page, "packers share group");
  await looksRight(page, `${cluster}-groups`);
  await follow(page, "packers");
  await says(page, cluster === "ottla" ? "delivered, not yet acknowledged" : "not reported by the cluster");
  await press(page, "Preview");
  await says(page, "would read 700 records again and skip 0");
  await looksRight(page, `${cluster}-share-group`);
  await press(page, "Reset");
  await says(page, "The offsets were reset.");
  await says(page, /^3,000$/);
}

// troubledGroups looks at a queue whose jobs have failed, and at a stopped group with a long name and lost records.
async function troubledGroups(page) {
  await page.goto(new URL("topics?filter=orders", page.url()).href); // A long name would widen the column of groups.
  await noBlankRows(page);
  await follow(page, "Groups");
  const stopped = page.getByRole("row", { name: /nightly_invoice/ }), lag = await stopped.getByText(/^90$/).boundingBox();
  assert.ok(lag.x + lag.width <= page.viewportSize().width, "a long name pushes the lag off the screen");
  await looksRight(page, "phone-groups");
  await noBlankRows(page);
  await stopped.getByRole("link", { name: /nightly_invoice/ }).click();
  await says(page, "deleted before the group read them");
  await looksRightEverywhere(page, "ottla", "lost-records");
  await follow(page, "Groups");
  await follow(page, "resizers");
  await says(page, "failed records in dlq.images");
  await looksRightEverywhere(page, "ottla", "dead-letters");
  await follow(page, "images, partition 0, offset 0");
  await says(page, "resize 1.png");
}

// access creates a user, and gives it ACLs and a quota.
async function access(page) {
  const enter = async (fields) => {
    for (const [name, text] of Object.entries(fields)) await page.locator(`details input[name=${name}]`).fill(text);
  };
  await signIn(page, "admin");
  await follow(page, "Access");
  await unfold(page, "Create a user");
  await enter({ name: "mailer", password: "a long password", again: "a long pasword" });
  await press(page, "Create");
  await rejected(page, "the two passwords differ", { name: "mailer", password: "", again: "" });
  assert.doesNotMatch(await page.content(), /a long pas/);
  await enter({ password: "a long password", again: "a long password" });
  await looksRightEverywhere(page, "ottla", "users");
  await press(page, "Create");
  await says(page, "The user was created.");
  await follow(page, "ACLs");
  await unfold(page, "Add ACLs");
  await enter({ user: "mailer", topic: "orders" });
  await press(page, "Add");
  await rejected(page, "needs a group", { user: "mailer", topic: "orders" });
  await enter({ group: "mails", topic: "orders*" });
  await press(page, "Add");
  await rejected(page, `use Topic orders with "Names are prefixes"`, { topic: "orders*" });
  await enter({ topic: "orders" });
  await looksRightEverywhere(page, "ottla", "acls");
  await press(page, "Add");
  await says(page, "The ACLs were added.");
  await follow(page, "Quotas");
  await unfold(page, "Set a quota");
  await enter({ user: "mailer", value: "5 mbit" });
  await choose(page, "key", "consumer_byte_rate");
  await press(page, "Set");
  await rejected(page, "is in bits", { user: "mailer", key: "consumer_byte_rate", value: "5 mbit" });
  await enter({ value: "5MiB" });
  await press(page, "Set");
  await says(page, "The quota was set.");
  assert.equal(await page.getByLabel("consumer_byte_rate of user mailer").inputValue(), "5 MiB/s");
  await unfold(page, "Set a quota");
  await looksRightEverywhere(page, "ottla", "quotas");
  await follow(page, "Users");
  await follow(page, "reader");
  await says(page, "Change the password");
  await looksRightEverywhere(page, "ottla", "user");
}

// incident resolves the incident that incident.go stages and verifies. The browser is 5:30 hours ahead of UTC.
async function incident(page, cluster) {
  const address = page.url();
  await page.goto(`${address}messages?topic=checkout`);
  await signIn(page, "admin", "mistyped");
  await says(page, "was not accepted");
  await looksRightEverywhere(page, cluster, "signin");
  await signIn(page, "admin");
  await says(page, "Messages of checkout");
  assert.deepEqual((await page.context().cookies()).map((c) => [c.path, c.httpOnly, c.secure, c.sameSite]), [["/kafka/", true, true, "Lax"]]);

  // The start is an hour ago. If it were read as UTC, it would be in the future.
  const local = (ms) => new Date(ms + 5.5 * 3_600_000).toISOString();
  await page.waitForLoadState();
  await choose(page, "from", "time");
  await fill(page, /^Time in Asia/, local(Date.now() - 3_600_000).slice(0, 16));
  await fill(page, "Search for", "status=failed");
  await press(page, "Show");
  // This waits for work, not for a page, and a busy machine needs longer than the default.
  await page.locator("main").getByText("Searched 100,000 records and found 1.").first().waitFor({ timeout: 120_000 });
  const time = page.locator("#records time");
  assert.equal(await time.innerText(), local(Date.parse(await time.getAttribute("datetime"))).replace("T", " ").slice(0, -1));
  await unfold(page, "order-73519");
  await page.locator("#records pre mark", { hasText: "FAILED" }).waitFor();
  await looksRightEverywhere(page, cluster, "search");
  const [download] = await Promise.all([page.waitForEvent("download"), follow(page, "CSV")]);
  assert.match(readFileSync(await download.path(), "utf8"), /^partition,.*\n1,36759,.*order-73519.*EURO.*\n$/);
  await follow(page, "Send all matches to a topic");
  await says(page, "matches 1 record.");
  await looksRightEverywhere(page, cluster, "forward");
  await follow(page, "Back to the search");
  await unfold(page, "order-73519");

  const live = await page.context().newPage();
  await live.goto(`${address}messages?topic=checkout-retry&from=live`);
  await says(live, "New records: 0");
  await follow(page, "Edit and send");
  await fill(page, "To topic", "checkout-retry");
  const value = page.locator("textarea[name=value]"), corrected = (await value.inputValue()).replace("EURO", "EUR").replace("FAILED", "PAID");
  await value.fill(corrected.replace("PAID", "PAYED"));
  await press(page, "Send");
  await page.locator("#wrong", { hasText: "status" }).waitFor();
  await looksRightEverywhere(page, cluster, "edit");
  await value.fill(corrected);
  await page.locator(".plan", { hasText: /Partition\s*\d+, by key.*Protobuf shop\.Order/s }).waitFor();
  await looksRightEverywhere(page, cluster, "preview");
  const sent = Date.now();
  await press(page, "Send");
  await says(live, "order-73519");
  console.log(`     ${cluster}: the live view showed the record ${Date.now() - sent} ms after the click on Send`);
  await says(page, "The record was sent.");
  await looksRightEverywhere(page, cluster, "record");

  await follow(page, "Groups");
  await follow(page, "shipping");
  await follow(page, "Skip one record of checkout, partition 1");
  await says(page, "would read 0 records again and skip 1.");
  await looksRightEverywhere(page, cluster, "skip");
  await press(page, "Reset");
  await says(page, "The offsets were reset.");

  await signOut(page);
  await says(live, "You are signed out.");
  assert.equal((await live.reload()).status(), 401);
}

async function withSignIn() {
  for (const [cluster, address] of [["ottla", OTTLA_TEAM_CONSOLE], ...(KAFKA_CONSOLE ? [["kafka", KAFKA_TEAM_CONSOLE]] : [])]) {
    await check(`${cluster}: behind nginx, correct a failed order and move a group past it`, address, { ...desk, timezoneId: "Asia/Kolkata" }, (page) => incident(page, cluster));
  }
  await check("ottla: create a user with ACLs and a quota", SECURED_CONSOLE, desk, access);
  await check("ottla: the first hour on an empty broker", EMPTY_CONSOLE, desk, firstHour);
  await check("ottla: protect a topic, and undo a reset", EMPTY_CONSOLE, desk, mistakes);
}

// timeRange expects a browser in Europe/Berlin, where 02:30 is skipped on 2026-03-29 and occurs twice on 2026-10-25.
async function timeRange(page) {
  await follow(page, "Messages");
  await follow(page, "orders");
  await says(page, "Until, in Europe/Berlin");
  const first = page.url(), time = page.locator("input[name=time]"), until = page.locator("input[name=until]");
  const submit = async () => {
    await Promise.all([page.waitForEvent("load"), press(page, "Show")]);
    return ["time", "until"].map((name) => new URL(page.url()).searchParams.get(name));
  };
  await page.goto(`${first}&from=time&time=2026-10-25T01:30`);
  assert.equal(await time.inputValue(), "2026-10-25T02:30");
  assert.deepEqual(await submit(), ["2026-10-25T01:30:00Z", ""]);
  await time.fill("2026-03-29T02:30");
  assert.match(await time.evaluate((field) => field.validationMessage), /does not exist/);
  await time.fill("2026-03-29T01:30");
  await until.fill("2026-03-29T03:30");
  assert.deepEqual(await submit(), ["2026-03-29T00:30:00Z", "2026-03-29T01:30:00Z"]);
  await page.goto(`${first}&search=customer%3DALICE`);
  await follow(page, "Older");
  await says(page, "Newer");
  const shown = page.locator("#records time").first();
  assert.equal((await shown.textContent()).slice(0, 19), new Date(await shown.getAttribute("datetime")).toLocaleString("sv", { timeZone: "Europe/Berlin" }));
}

const clusters = [["ottla", OTTLA_CONSOLE], ...(KAFKA_CONSOLE ? [["kafka", KAFKA_CONSOLE]] : [])];
// The investigations mostly wait, so other checks run at the same time.
await Promise.all([withSignIn(), ...clusters.map(([cluster, address]) => check(`${cluster}: the investigation finds the leak`, address, desk, async (page) => {
  await follow(page, "Producers");
  await press(page, "Investigate");
  await page.getByLabel("Progress of the investigation").waitFor();
  await page.locator("#verdict").waitFor({ timeout: 120_000 });
  assert.match(await page.locator("#investigation").innerText(), /ottla-storm-mails/);
  await says(page, cluster === "ottla" ? "producer_birth_rate=1" : "What to do");
}))]);
for (const [cluster, address] of clusters) {
  for (const [device, options] of Object.entries({ desk, phone })) {
    for (const colorScheme of ["light", "dark"]) {
      const name = `${cluster}-${device}-${colorScheme}`;
      await check(`${name}: main pages`, address, { ...options, colorScheme }, (page) => mainPages(page, name, colorScheme === "dark"));
    }
  }
  await check(`${cluster}: search and download, on a phone`, address, phone, search);
  await check(`${cluster}: pages and times in the viewer's zone`, address, { ...desk, timezoneId: "Europe/Berlin" }, timeRange);
  await check(`${cluster}: create, change, send, watch, delete`, address, desk, changes);
  await check(`${cluster}: reset offsets without a mouse`, address, desk, resetByKeyboard);
  await check(`${cluster}: inspect and reset a share group`, address, desk, (page) => shareGroup(page, cluster));
}
await check("ottla: groups with lost records and with dead letters", OTTLA_CONSOLE, phone, troubledGroups);
for (const [user, seesAll, sends] of [["reader", false, false], ["writer", false, true], ["admin", true, true]]) {
  await check(`${user} sees and does what it may`, SECURED_CONSOLE, desk, async (page) => {
    await signIn(page, user);
    await says(page, seesAll ? "All partitions have a leader" : "Only the groups and topics that you are allowed to see");
    await follow(page, "Messages");
    await says(page, "orders");
    assert.equal(await page.getByText("salaries").count(), seesAll ? 1 : 0);
    await follow(page, "orders");
    await says(page, "first of orders");
    assert.equal(await page.getByText("Send a record").count(), sends ? 1 : 0);
    if (sends) {
      await unfold(page, "Send a record");
      await press(page, "Send");
      await says(page, "The record was sent.");
    } else {
      assert.match(await page.evaluate(async () => (await fetch(location.href, { method: "POST" })).text()), /Permission denied/);
    }
    await signOut(page);
  });
}
await browser.close();
console.log(`${passed} passed, ${failed} failed`);
process.exit(failed ? 1 : 0);
