// Crashes in the way that its argument names.
class Log {
  term(index) { return [][index].term; }
  async open() { await null; require("fs").readFileSync(`/missing/${process.pid}`); }
}

if (process.argv[2] === "type") new Log().term(process.pid);
if (process.argv[2] === "rejected") new Log().open();
