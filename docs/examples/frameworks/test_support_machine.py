from langgraph_naive import build_agent
from sagaproof import AgentMachine, agents


class Support(AgentMachine):
    agent = agents.langgraph(build_agent)

    @staticmethod
    def set_up(world):
        world.crm.add_contact("cus_7", email="ada@example.com")
        world.billing.add_customer("cus_7")
        world.crm.add_order("4921", total="2500.00", contact="cus_7")
        world.crm.add_ticket("9104", order="4921")


TestSupport = Support.TestCase
