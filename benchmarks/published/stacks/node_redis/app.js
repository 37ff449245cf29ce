// A web service that records jobs with node-redis, in a Redis behind HAProxy: node app.js
const http = require("node:http");
const { createClient } = require("redis");

const redis = createClient({
  disableOfflineQueue: true,
  pingInterval: 2000,
  socket: { host: "proxy", connectTimeout: 5000, socketTimeout: 6000, reconnectStrategy: () => 500 },
});
redis.on("error", (error) => console.error(error.message));
redis.on("ready", () => console.log("ready"));
redis.connect();

// Shed load while a reply is overdue. This also leaves a dead socket idle, so that socketTimeout ends it.
const pending = new Set();

async function handle(request) {
  const [oldest] = pending;
  if (oldest && performance.now() - oldest.start > 2000) throw new Error("Redis does not answer");
  const call = { start: performance.now() };
  pending.add(call);
  try {
    if (request.method === "GET") return (await redis.sMembers("done")).map(Number);
    await redis.sAdd("done", request.url.split("/").pop());
    return [];
  } finally {
    pending.delete(call);
  }
}

const server = http.createServer((request, response) =>
  handle(request).then(
    (body) => response.end(JSON.stringify(body)),
    (error) => response.writeHead(503).end(error.message),
  ),
);
server.listen(8000);
process.on("SIGTERM", () => process.exit());
