// The same protocol as server.py.
const fs = require("fs");
const net = require("net");

function reply([key, value], isBroken) {
  const path = `${process.env.SPLITBRAIN_DATA}/key-${key}`;
  if (value === undefined) return fs.existsSync(path) ? fs.readFileSync(path, "utf8") : "none";
  fs.writeFileSync(`${path}.new`, isBroken ? "-1" : value);
  fs.renameSync(`${path}.new`, path);
  return "ok";
}

module.exports = (total) =>
  net
    .createServer((connection) => {
      connection.on("error", () => {});
      connection.once("data", (request) => connection.end(reply(`${request}`.split(" "), total % 2)));
    })
    .listen(9000, process.argv[2]);
