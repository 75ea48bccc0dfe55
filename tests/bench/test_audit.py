"""The benchmark of the audit runs, and its table has the right ratios."""

import pytest
from tests.bench import audit
from tests.bench.audit import Suite

pytestmark = pytest.mark.soak

PAGE = "<!-- audit -->\n<!-- end -->"


def test_the_audit_explores_every_call_site_of_a_generated_suite():
    found = audit.measured({"Both": (Suite(2, 2), Suite(51, 6))}, rounds=1)

    assert "|  | 51 | 18 |" in audit.filled(PAGE, found)


def test_the_time_per_test_leaves_out_the_start_up():
    def suite(tests, seconds, megabytes):
        plain = {"seconds": 1, "megabytes": 40 + tests}
        return {
            "tests": tests,
            "functions": 1,
            "plain": plain,
            "audit": {"seconds": seconds, "megabytes": plain["megabytes"] + megabytes},
        }

    found = {"Shape": [suite(1, 5, 30), suite(11, 10, 30), suite(111, 115, 80)]}

    assert "| Shape | **11.5** | 2.00 | **2.67** |" in audit.filled(PAGE, found)
