// A web service that queues jobs with BullMQ, and its worker: node app.js web|worker
const http = require("node:http");
const { Queue, Worker } = require("bullmq");
const Redis = require("ioredis");

const connection = { host: "redis", keepAlive: 5000 };
const log = (error) => console.error(error.message);
const results = new Redis(connection).on("error", log);

function web() {
  const queue = new Queue("jobs", { connection }).on("error", log);
  const handle = async (request) => {
    if (request.method === "GET") return (await results.smembers("done")).map(Number);
    await queue.add("job", { n: request.url.split("/").pop() }, { attempts: 100, backoff: 1000 });
    return [];
  };
  const server = http.createServer((request, response) =>
    handle(request).then(
      (body) => response.end(JSON.stringify(body)),
      (error) => response.writeHead(503).end(error.message),
    ),
  );
  server.listen(8000);
}

function worker() {
  const work = (job) => results.sadd("done", job.data.n);
  new Worker("jobs", work, { connection, maxStalledCount: 100 }).on("error", log);
}

process.on("SIGTERM", () => process.exit());
({ web, worker })[process.argv[2]]();
