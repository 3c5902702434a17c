// @ts-check
// Signs in through oauth2-proxy in headless Chromium; see sso.go. Each argument is NAME=URL of a console. It prints one
// line per check, and exits with code 1 if one fails.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:https";
import { join } from "node:path";
import { chromium } from "playwright-core";

/** @typedef {import("playwright-core").Page} Page */

const { PICTURES, CERTIFICATE = "" } = process.env;
const executablePath = process.env.CHROMIUM ?? execFileSync("sh", ["-c", "command -v chromium"], { encoding: "utf8" }).trim();
const hosts = "MAP tools.example.com 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1";
const browser = await chromium.launch({ executablePath, args: ["--no-proxy-server", `--host-resolver-rules=${hosts}`] });

// Another application of the company, on another port of the console's host. The browser sends the proxy's cookie with
// its form, so only the console can reject it.
const pem = readFileSync(CERTIFICATE);
const otherSite = createServer({ key: pem, cert: pem }, (request, response) => {
  const target = new URL(request.url ?? "", "https://unused").searchParams.get("console");
  response.setHeader("Content-Type", "text/html");
  response.end(`<form method="post" action="${target}topics"><input name="name" value="forged"><button>Win</button></form>`);
}).listen(0, "127.0.0.1");
await once(otherSite, "listening");
const otherPort = /** @type {import("node:net").AddressInfo} */ (otherSite.address()).port;

/** @type {(page: Page, name: string | RegExp) => Promise<void>} */
const press = (page, name) => page.getByRole("button", { name }).click();
/** @type {(page: Page, text: string) => Promise<void>} */
const says = (page, text) => page.getByText(text).filter({ visible: true }).first().waitFor();
/** @type {(page: Page, address: string) => Promise<string>} */
const textOf = (page, address) => page.goto(address).then(() => page.locator("body").innerText());

/**
 * Opens an address in a new browser profile, signs in at the provider, and runs the steps.
 * @param {string} title
 * @param {string} user
 * @param {string} address
 * @param {(page: Page) => Promise<void>} steps
 */
async function check(title, user, address, steps) {
  const context = await browser.newContext({ ignoreHTTPSErrors: true }), page = await context.newPage();
  context.setDefaultTimeout(30_000);
  try {
    await page.goto(address);
    await press(page, /Sign in with/);
    await page.getByLabel("Account").fill(user);
    await press(page, "Continue");
    await page.locator(".who", { hasText: user }).waitFor();
    await steps(page);
    console.log(`PASS ${title}`);
  } catch (error) {
    console.log(`FAIL ${title}: ${error}\n     at ${page.url()}: ${(await page.locator("body").innerText()).replace(/\s+/g, " ").slice(0, 1500)}`);
    process.exitCode = 1;
  }
  await context.close();
}

/**
 * @param {string} name
 * @param {string} home
 */
async function checkRights(name, home) {
  const live = `${home}messages?topic=orders&from=live`, ownMetrics = name === "broker";
  await check(`${name}: the operator sees all, and another site cannot act for her`, "olga", home, async (page) => {
    if (ownMetrics) for (const group of ["billing", "payroll"]) await says(page, group);
    if (PICTURES) await page.screenshot({ path: join(PICTURES, `sso-${name}-olga.png`) });
    await page.goto(`https://tools.example.com:${otherPort}/?console=${home}`);
    await press(page, "Win");
    await says(page, "Cross-site requests are not allowed.");
    await page.goto(`${home}topics`);
    const created = await page.evaluate((name) => fetch("topics", { method: "POST", body: new URLSearchParams({ name }) }).then((r) => r.status), `by-${name}`);
    assert.equal(created, 200);
    const topics = await textOf(page, `${home}topics`);
    assert.match(topics, /salaries/);
    assert.doesNotMatch(topics, /forged/);
    if (ownMetrics) assert.match(await textOf(page, `${home}metrics`), /names_withheld 0\n[^]*topic="salaries"/);
  });
  await check(`${name}: a developer sees only her team's data, and signs out`, "ann", home, async (page) => {
    if (ownMetrics) await says(page, "billing");
    if (PICTURES) await page.screenshot({ path: join(PICTURES, `sso-${name}-ann.png`) });
    assert.doesNotMatch(await page.content(), /payroll|salaries/);
    const topics = await textOf(page, `${home}topics`);
    assert.match(topics, /orders/);
    assert.doesNotMatch(topics, /salaries/);
    assert.equal((await page.goto(`${home}messages?topic=salaries`))?.status(), 403);
    if (ownMetrics) {
      const metrics = await textOf(page, `${home}metrics`);
      assert.match(metrics, /names_withheld 1\n/);
      assert.doesNotMatch(metrics, /payroll|salaries/);
    }
    const tab = await page.context().newPage();
    await Promise.all([tab.waitForResponse(/messages\/stream/), tab.goto(live)]);
    await page.goto(`${home}topics`);
    await press(page, "Sign out");
    await press(page, "Yes");
    await says(page, "You have left the provider.");
    await says(tab, "You are signed out.");
    await page.goto(home);
    await press(page, /Sign in with/);
    await page.getByLabel("Account").waitFor();
  });
}

/**
 * @param {string} name
 * @param {string} home
 */
const checkExpiry = (name, home) => check(`${name}: a live view ends with the token`, "brief", `${home}messages?topic=orders&from=live`, async (page) => {
  await says(page, "Your token has expired.");
  // The proxy refreshes only after a minute, so it still sends the expired token.
  assert.equal((await page.reload())?.status(), 401);
  await page.getByRole("link", { name: "Sign in again" }).click();
  await page.getByRole("button", { name: "Yes" }).waitFor();
});

const consoles = process.argv.slice(2).map((argument) => argument.split("="));
for (const [name, home] of consoles) await checkRights(name, home);
await Promise.all(consoles.map(([name, home]) => checkExpiry(name, home)));
await browser.close();
otherSite.close();
