// Searches all operations. Each term of a search must match. A term is a word, or a field and its value: "client 3".
const TERM = /\b(index|client|key|node|time)[\s:=]+(\S+)|(\S+)/g;

// Whether an operation ran during the period that a time such as "1.25" stands for: 1.25 to 1.26 s.
function timeTest(text) {
  const [, number, decimals = ""] = text.match(/^(\d+(?:\.(\d+))?)s?$/) ?? [];
  const from = Math.round(Number(number) * 1e9);
  const to = from + 10 ** (9 - decimals.length);
  return (o) => O.start[o] < to && O.stop[o] >= from;
}

const FIELD_TESTS = {
  index(text) {
    const found = /^\d+([–-]\d+)?$/.test(text) ? operationOf(Number.parseInt(text)) : -1;
    return (o) => o === found;
  },
  client: (text) => (o) => processOf(o).toLowerCase() === text,
  key: (text) => (o) => keysOf(o).some((key) => key.toLowerCase() === text),
  node: (text) => (o) => [nodeOf(o), ...respondersOf(o)].some((node) => node.toLowerCase() === text),
  time: timeTest,
};

// A bare word may be part of a text, or a whole index, client or time. Each distinct text is compared only once.
function wordTest(word) {
  const having = (texts) => Uint8Array.from(texts, (text) => String(text).toLowerCase().includes(word));
  const [texts, errors, fs, keys, nodes] = [D.texts, D.errors, D.fs, D.keys, D.nodes].map(having);
  const client = D.processes.findIndex((process) => process.toLowerCase() === word);
  const outcome = ["ok", "failed", "unknown"].indexOf(word);
  const isIndex = FIELD_TESTS.index(word);
  const isAtTime = /^\d+\.\d+s?$/.test(word) ? timeTest(word) : () => false;
  const isInLine = (line) => line >= 0 && ((D.text[line] >= 0 && texts[D.text[line]]) || errors[D.error[line]] || nodes[D.node[line]]);
  return (o) => {
    const line = O.invoke[o];
    const isOwn = fs[D.f[line]] || keys[D.key[line]] || D.process[line] === client || O.type[o] === outcome;
    return isOwn || isInLine(line) || isInLine(O.complete[o]) || isIndex(o) || isAtTime(o);
  };
}

function searchTest(search) {
  const terms = search.toLowerCase().replace(/(\d) s\b/g, "$1s").matchAll(TERM);
  const tests = Array.from(terms, ([, field, value, word]) => (field ? FIELD_TESTS[field](value) : wordTest(word)));
  return (o) => tests.every((test) => test(o));
}
