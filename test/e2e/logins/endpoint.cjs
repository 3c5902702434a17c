// A token endpoint on loopback: node endpoint.cjs PORT SECRET DIR. It writes its public key to DIR/keys.json, reads the
// life of each token in seconds from DIR/life, and appends the client id of each request to DIR/requests.
const fs = require("node:fs");
const { OAuth2Server } = require("oauth2-mock-server");

const [port, secret, dir] = process.argv.slice(2);
const life = () => Number(fs.readFileSync(`${dir}/life`, "utf8"));

function credentials(request) {
  const basic = (request.headers.authorization ?? "").replace(/^Basic /, "");
  return Buffer.from(basic, "base64").toString().split(":");
}

async function main() {
  const server = new OAuth2Server();
  await server.issuer.keys.generate("RS256");
  fs.writeFileSync(`${dir}/keys.json`, JSON.stringify({ keys: server.issuer.keys.toJSON() }));
  server.service.on("beforeTokenSigning", ({ payload }, request) => {
    Object.assign(payload, { iss: "logins", aud: "kafka", sub: credentials(request)[0], exp: payload.iat + life() });
  });
  server.service.on("beforeResponse", (response, request) => {
    const [id, given] = credentials(request);
    fs.appendFileSync(`${dir}/requests`, `${id}\n`);
    response.body.expires_in = life();
    if (given !== secret || request.body.scope !== "kafka") {
      Object.assign(response, { statusCode: 401, body: { error: "invalid_client" } });
    }
  });
  await server.start(Number(port), "127.0.0.1");
  console.log("ready");
}

main();
