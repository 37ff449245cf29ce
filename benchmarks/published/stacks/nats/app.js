// A web service that sends jobs over NATS, and the worker that stores them: node app.js web|worker
const fs = require("node:fs");
const http = require("node:http");
const { connect, JSONCodec } = require("nats");

const { encode, decode } = JSONCodec();
const log = (error) => console.error(error.message);
const options = {
  servers: "nats:4222",
  waitOnFirstConnect: true,
  maxReconnectAttempts: -1,
  reconnectTimeWait: 1000,
  timeout: 5000,
  pingInterval: 5000,
  maxPingOut: 2,
};

function web(nats) {
  const ask = async (subject, body) => (await nats.request(subject, encode(body), { timeout: 1500 })).data;
  const handle = (request) =>
    request.method === "GET" ? ask("jobs.list", null) : ask("jobs.do", Number(request.url.split("/").pop()));
  const server = http.createServer((request, response) =>
    handle(request).then(
      (body) => response.end(body),
      (error) => response.writeHead(503).end(error.message),
    ),
  );
  server.listen(8000);
}

function worker(nats) {
  // A job is on disk before its reply. Each record starts a new line, so a torn one spoils no other.
  const file = fs.openSync("/data/done", "a");
  fs.fsyncSync(fs.openSync("/data", "r"));
  const done = new Set(fs.readFileSync("/data/done", "utf8").match(/^\d+(?=;)/gm)?.map(Number));
  const serve = async (subject, answer) => {
    for await (const message of nats.subscribe(subject)) {
      message.respond(encode(answer(decode(message.data))));
    }
  };
  serve("jobs.list", () => [...done]);
  serve("jobs.do", (n) => {
    fs.appendFileSync(file, `\n${n};`);
    fs.fdatasyncSync(file);
    done.add(n);
    return [];
  });
}

async function main() {
  const nats = await connect(options);
  nats.closed().then((error) => error && log(error));
  ({ web, worker })[process.argv[2]](nats);
}

process.on("SIGTERM", () => process.exit());
main();
