"""The published figures are those of the stored results."""

from tests.bench import summary


def test_published_figures_are_those_of_the_results():
    stale = [path.name for path, text in summary.pages().items() if path.read_text(encoding="utf-8") != text]
    assert not stale, "Run: ./dev exec python -m tests.bench.summary"


def test_a_summary_keeps_the_commit_and_the_extremes_of_its_table(tmp_path):
    page = tmp_path / "results.md"
    table = "| case | ratio |\n| --- | ---: |\n| a | **1,200** |\n| b | - |\n| c | 9.5 |\n| d | 10 |"
    page.write_text(f"Measured at commit aaaaaaa.\n<!-- cost -->\n\n{table}\n\n<!-- end -->", "utf-8")
    result = summary.read("cost", page)
    assert (result.commit, result.span("ratio")) == ("aaaaaaa", "9.5 to 1,200")
