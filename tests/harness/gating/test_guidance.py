"""How the values and states near a change guide the gate's hunt."""

from __future__ import annotations

import ast
import os
import runpy
from collections import Counter
from contextlib import closing
from pathlib import Path
from types import SimpleNamespace

import msgspec
import pytest

from harness.gating.simulated.coverage.guiding_values import sites
from harness.gating.versions.change import Change
from harness.hunting.recipes.rare_behaviours import Corpus, CorpusEntry, Feature, Kind, Origin
from harness.hunting.recipes.recipe import Generated
from harness.hunting.recipes.simulated.directed_runs import most_similar
from harness.hunting.search_space.space import search_space
from harness.hunting.simulating.execute_short_runs import batch
from harness.planning.random_streams import Stream
from harness.planning.spec import RunSpec
from harness.sim import probes, value_profile
from harness.sim.state_differences import differing_fields
from tests.harness.gating.projects import CORRECT

SOURCE = """
LIMIT = 3

def handle(node, m):
    if m.is_vote:
        return vote(node, m)

def vote(node, m):
    if m.term == node.term and node.waiting:
        return f"{m.term}", [*node.waiting[1:]], (n := m.term) < n + 1 < 9

def enqueue(node, m):
    if m.is_urgent:
        node.waiting.append(m)

def unrelated(m):
    return m.size > LIMIT
"""


def changed(tmp_path, before, after):
    for name, source in (("old", before), ("new", after)):
        (tmp_path / name).mkdir()
        (tmp_path / name / "protocol.py").write_text(source)
    files, change = [tmp_path / "new/protocol.py"], Change(tmp_path / "new", tmp_path / "old")
    return change, change.edits(files), files


def texts(found):
    def text(site):
        line, start, _, end = site.span
        return Path(site.file).read_text().splitlines()[line - 1][start:end]

    return {(text(site), site.is_changed) for site in found}


def test_the_sites_are_both_versions_and_what_leads_up_to_them(tmp_path):
    found = texts(sites(*changed(tmp_path, SOURCE, SOURCE.replace("==", "<="))))
    assert found >= {("m.term == node.term", True), ("m.term <= node.term", True), ("node.waiting", True)}
    assert found >= {("m.is_vote", False), ("m.is_urgent", False)}
    assert not any("LIMIT" in text for text, _ in found)


def test_a_changed_constant_changes_the_statements_that_use_it(tmp_path):
    found = texts(sites(*changed(tmp_path, SOURCE, SOURCE.replace("= 3", "= 4"))))
    assert ("m.size > LIMIT", True) in found


def test_a_profile_tells_cases_apart_and_keeps_the_results(tmp_path):
    change, edits, [file] = changed(tmp_path, "pass", SOURCE)
    profile, tree = value_profile.Profile(sites(change, edits, [file])), ast.parse(SOURCE)
    profile.rewrite(str(file), tree)
    module = {value_profile.NAME: profile}
    exec(compile(tree, file, "exec"), module)

    def cases(term, waiting):
        value_profile.recent.clear()
        arguments = SimpleNamespace(term=5, waiting=[0] * waiting), SimpleNamespace(term=term)
        assert module["vote"](*arguments) == runpy.run_path(str(file))["vote"](*arguments)
        return frozenset(value_profile.recent)

    assert len({cases(4, 1), cases(6, 1), cases(5, 0), cases(5, 1), cases(5, 2), cases(5, 99)}) == 6
    assert cases(20, 1) == cases(30, 1)
    assert cases(5, 98) == cases(5, 99)


def test_two_lambdas_on_one_line_keep_their_own_code(tmp_path):
    source = "def rules():\n    return lambda n: n + 1, lambda n: n - 1\n"
    change, edits, [file] = changed(tmp_path, "pass", source)
    up, down = runpy.run_path(str(file))["rules"]()
    with probes.probing([]) as parent:
        parent.profile(sites(change, edits, [file]))
        with closing(probes.Probes(Path(os.environ[probes.VARIABLE]))) as worker:
            worker.attach()
            assert (up(5), down(5)) == (6, 4)


def test_states_differ_in_the_values_and_sizes_of_their_common_fields():
    def node(match, log, **more):
        state = SimpleNamespace(term=1, log=log, peers={"n1": SimpleNamespace(match=match)}, **more)
        state.itself = state
        return state

    assert not set(differing_fields(node(1, [1], cache=3), node(1, [1])))
    assert set(differing_fields(node(1, [1]), node(2, [1, 2]))) == {"match", "log"}


def corpus_entry(seed, **fields):
    run = msgspec.msgpack.encode(RunSpec(system="raft", **fields))
    return CorpusEntry(run, Origin("steps", seed), 100, 0, "n1")


def test_rare_features_get_most_runs_until_they_have_had_their_share():
    corpus, draws = Corpus(), Stream(1)
    corpus.runs, corpus.steps = 200, 20_000
    for key, runs in (("rarest", 1), ("rare", 20), ("common", 150)):
        for seed in range(runs):
            corpus.add(Kind.VALUE, key, corpus_entry(seed), draws)
    chosen = Counter(corpus.choose(draws).runs for _ in range(20))
    assert chosen[1] > chosen[20] >= chosen[150] == 0
    for _ in range(40):
        corpus.choose(draws)
    assert not corpus.rare(Kind.VALUE)


def test_the_descendants_of_one_run_do_not_displace_other_entries():
    corpus = Corpus()
    for seed in [1, *[2] * 10]:
        corpus.add(Kind.STATE, "term", corpus_entry(seed), Stream(seed))
    assert sorted(one.origin.seed for one in corpus.features[Kind.STATE]["term"].entries) == [1, 2]


def test_a_similar_run_has_what_all_entries_share():
    def run(reads, batch):
        return corpus_entry(batch, options={"config": {"reads": reads, "batch": batch}})

    candidates = [Generated("steps", one.spec()) for one in (run("log", 1), run("lease", 9), run("log", 2))]
    assert most_similar(candidates, Feature([run("lease", n) for n in (1, 2, 3)])) is candidates[1]


@pytest.mark.nightly
@pytest.mark.needs("git")
def test_a_hunt_follows_a_state_that_differs_without_any_effect(tmp_path):
    before = CORRECT.replace("        self.id,", "        self.replayed = 0\n        self.id,")
    loop = "for record in recovered:"
    after = before.replace(loop, f"self.replayed = int(len(recovered) == 2)\n                {loop}")
    _, _, [file] = changed(tmp_path, before, after)
    made = batch(search_space(RunSpec(system=str(file))), range(30), base=str(tmp_path / "old"))
    assert list(made.corpus.features[Kind.STATE]) == ["replayed"]
    assert made.totals.recipes["focused"]
    assert (made.differing, made.failed) == (set(), [])


@pytest.mark.needs("git")
@pytest.mark.parametrize(("total", "differs"), [("1 << 70", False), ("1 << 71", True)])
def test_replies_with_huge_numbers_are_compared(tmp_path, total, differs):
    reply = "Reply(client, msg_id, answer"
    sources = (CORRECT.replace(reply, f"{reply} | dict(total={one})") for one in ("2**70", total))
    _, _, [file] = changed(tmp_path, *sources)
    made = batch(search_space(RunSpec(system=str(file))), range(2), base=str(tmp_path / "old"))
    assert bool(made.differing) == differs


@pytest.mark.parametrize("other", [frozendict(n1=2), frozendict(n1=1, n2=1)])
def test_states_differ_in_a_frozendict(other):
    own = SimpleNamespace(votes=frozendict(n1=1))
    assert list(differing_fields(own, SimpleNamespace(votes=other))) == ["votes"]
