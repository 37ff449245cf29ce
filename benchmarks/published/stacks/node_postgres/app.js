// A web service that queues jobs in a table, and its worker: node app.js web|worker
const http = require("node:http");
const { setTimeout: sleep } = require("node:timers/promises");
const { Pool } = require("pg");

const log = (error) => console.error(error.message);
const pool = new Pool({
  host: "db",
  user: "postgres",
  connectionTimeoutMillis: 5000,
  query_timeout: Number(process.env.QUERY_TIMEOUT_MS), // 0, the default, waits for ever
});
pool.on("error", log);

function web() {
  const handle = async (request) => {
    if (request.method === "GET") return (await pool.query("SELECT n FROM done")).rows.map((row) => row.n);
    await pool.query("INSERT INTO accepted VALUES ($1)", [request.url.split("/").pop()]);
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

async function worker() {
  // The sleep stands for a query that takes a while, such as a report.
  const batch = "INSERT INTO done SELECT n FROM accepted, pg_sleep(0.5) ON CONFLICT DO NOTHING";
  for (;;) {
    await pool.query(batch).catch(log);
    await sleep(100);
  }
}

process.on("SIGTERM", () => process.exit());
({ web, worker })[process.argv[2]]();
