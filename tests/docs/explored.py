"""A test that a page shows, or that it speaks of, explored without pytest."""

from sagaproof._api.campaigns import run_campaign
from sagaproof._api.explored_test import Exploration
from sagaproof._api.options import ProjectOptions, merge_settings
from sagaproof._api.subjects import subject_of_test, systems_of_test
from sagaproof._intercept.world_handle import WorldHandle
from sagaproof._search.campaign import Campaign

__all__ = ["campaign_of"]


def campaign_of(exploration: Exploration) -> Campaign:
    """What comes of an explored test without fixtures."""
    options = ProjectOptions()
    world = WorldHandle(systems_of_test(exploration, options))
    subject = subject_of_test(exploration, exploration.name, {}, world, options)
    settings = exploration.with_conditions(merge_settings([exploration.options]))
    try:
        return run_campaign(subject, settings, world=world)
    finally:
        world.close()
