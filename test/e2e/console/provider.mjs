// @ts-check
// An OpenID provider for sso.go: node provider.mjs DIRECTORY ADDRESS REDIRECT_URL...
// Any name signs in. It writes its keys and a token of the user admin into the directory, and appends each ID token that
// it issues to a file there, so that the test can search the logs for them.
import { generateKeyPairSync, sign } from "node:crypto";
import { appendFileSync, readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:https";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import Provider from "oidc-provider";

const [dir, address, ...redirects] = process.argv.slice(2);
const issuer = `https://${address}`;
/** The lifetimes of tokens, in seconds. The short one is for the user "brief". */
const longLife = 3600, shortLife = 12;
const { privateKey, publicKey } = generateKeyPairSync("rsa", { modulusLength: 2048 });
const header = { kid: "1", alg: "RS256" };

/** @param {string} body */
const page = (body) => `<!doctype html><title>Provider</title>${body}`;

const provider = new Provider(issuer, {
  clients: [{
    client_id: "kafka-console",
    client_secret: readFileSync(join(dir, "client-secret"), "utf8"),
    grant_types: ["authorization_code", "refresh_token"],
    redirect_uris: redirects,
  }],
  jwks: { keys: [{ ...privateKey.export({ format: "jwk" }), ...header }] },
  cookies: { keys: ["only for this test"] },
  claims: { email: ["email", "email_verified"] },
  conformIdTokenClaims: false, // puts the address into the ID token, as common providers do
  findAccount: (_, sub) => ({ accountId: sub, claims: () => ({ sub, email: `${sub}@example.com`, email_verified: true }) }),
  issueRefreshToken: () => true,
  ttl: { IdToken: (_, token) => (token.available.sub === "brief" ? shortLife : longLife) },
  features: {
    // The library's own pages load fonts from the internet.
    devInteractions: { enabled: false },
    rpInitiatedLogout: {
      logoutSource: (ctx, form) => void (ctx.body = page(`${form}<button form="op.logoutForm" name="logout" value="yes">Yes</button>`)),
      postLogoutSuccessSource: (ctx) => void (ctx.body = page("You have left the provider.")),
    },
  },
  renderError: (ctx, out) => void (ctx.body = JSON.stringify(out)),
});
provider.on("grant.success", (ctx) => appendFileSync(join(dir, "issued"), `${/** @type {{id_token: string}} */ (ctx.body).id_token}\n`));

/**
 * Asks for a name, and grants all scopes to it.
 * @param {import("node:http").IncomingMessage} request
 * @param {import("node:http").ServerResponse} response
 */
async function interact(request, response) {
  if (request.method !== "POST") {
    response.setHeader("Content-Type", "text/html");
    response.end(page(`<form method="post"><label>Account <input name="account"></label><button>Continue</button></form>`));
    return;
  }
  const accountId = new URLSearchParams(await text(request)).get("account") ?? "";
  const grant = new provider.Grant({ accountId, clientId: "kafka-console" });
  grant.addOIDCScope("openid email offline_access");
  await provider.interactionFinished(request, response, { login: { accountId }, consent: { grantId: await grant.save() } });
}

const now = Math.floor(Date.now() / 1000);
const admin = [header, { iss: issuer, aud: "kafka", sub: "admin", iat: now, exp: now + longLife }]
  .map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");
writeFileSync(join(dir, "admin.token"), `${admin}.${sign("sha256", Buffer.from(admin), privateKey).toString("base64url")}`);
writeFileSync(join(dir, "jwks.json"), JSON.stringify({ keys: [{ ...publicKey.export({ format: "jwk" }), ...header }] }));

const serve = provider.callback(), pem = readFileSync(join(dir, "broker.pem"));
createServer({ key: pem, cert: pem }, (request, response) => (request.url?.startsWith("/interaction/") ? interact : serve)(request, response))
  .listen(Number(new URL(issuer).port), "127.0.0.1", () => console.log("listening"));
