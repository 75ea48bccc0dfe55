"""Agents with the vendors' own clients, built from the functions that are their tools."""

import inspect
import json
from functools import cache

import agents as agents_sdk
import anthropic
import openai
import pydantic_ai
from google import genai
from google.genai import types
from langchain.agents import create_agent
from langchain_openai import ChatOpenAI
from pydantic import TypeAdapter
from pydantic_ai.models.anthropic import AnthropicModel
from pydantic_ai.models.google import GoogleModel
from pydantic_ai.models.openai import OpenAIChatModel
from pydantic_ai.models.openrouter import OpenRouterModel
from pydantic_ai.providers.anthropic import AnthropicProvider
from pydantic_ai.providers.google import GoogleProvider
from pydantic_ai.providers.openai import OpenAIProvider
from pydantic_ai.providers.openrouter import OpenRouterProvider

KEY = "made-up"
OPENAI = openai.OpenAI(api_key=KEY)
ASYNC_OPENAI = openai.AsyncOpenAI(api_key=KEY)
ANTHROPIC = anthropic.Anthropic(api_key=KEY)
GEMINI = genai.Client(api_key=KEY, vertexai=False)


@cache
def declaration(function):
    schema = TypeAdapter(function).json_schema()
    return {"name": function.__name__, "description": inspect.getdoc(function), "parameters": schema}


def execute(functions, name, arguments):
    function = next(function for function in functions if function.__name__ == name)
    try:
        return json.dumps(function(**arguments))
    except Exception as error:  # noqa: BLE001
        return f"Error: {error}"


def chat_loop(functions, *, stream=False, **options):
    tools = [{"type": "function", "function": declaration(function)} for function in functions]

    def ask(messages):
        request = {"model": "gpt", "messages": messages, "tools": tools, **options}
        if not stream:
            return OPENAI.chat.completions.create(**request).choices[0].message
        with OPENAI.chat.completions.stream(**request) as events:
            return events.get_final_completion().choices[0].message

    def entry(prompt):
        messages = [{"role": "user", "content": prompt}]
        while (message := ask(messages)).tool_calls:
            messages.append(message.model_dump(exclude_none=True))
            for call in message.tool_calls:
                content = execute(functions, call.function.name, json.loads(call.function.arguments))
                messages.append({"role": "tool", "tool_call_id": call.id, "content": content})
        return message.content

    return entry


def responses_loop(functions, *, stream=False):
    """Sends only what is new, and refers to the earlier response for the rest."""
    tools = [{"type": "function", **declaration(function)} for function in functions]

    async def ask(**request):
        if not stream:
            return await ASYNC_OPENAI.responses.create(model="gpt", tools=tools, **request)
        async with ASYNC_OPENAI.responses.stream(model="gpt", tools=tools, **request) as events:
            return await events.get_final_response()

    async def entry(prompt):
        response = await ask(input=prompt)
        while calls := [item for item in response.output if item.type == "function_call"]:
            results = [
                {
                    "type": "function_call_output",
                    "call_id": call.call_id,
                    "output": execute(functions, call.name, json.loads(call.arguments)),
                }
                for call in calls
            ]
            response = await ask(input=results, previous_response_id=response.id)
        return response.output_text

    return entry


def anthropic_loop(functions, *, stream=False):
    tools = [
        {"name": tool["name"], "input_schema": tool["parameters"]} for tool in map(declaration, functions)
    ]

    def ask(messages):
        request = {"model": "claude", "max_tokens": 100, "messages": messages, "tools": tools}
        if not stream:
            return ANTHROPIC.messages.create(**request)
        with ANTHROPIC.messages.stream(**request) as events:
            return events.get_final_message()

    def entry(prompt):
        messages = [{"role": "user", "content": prompt}]
        while (message := ask(messages)).stop_reason == "tool_use":
            results = [
                {
                    "type": "tool_result",
                    "tool_use_id": use.id,
                    "content": execute(functions, use.name, use.input),
                }
                for use in message.content
            ]
            messages += [
                {"role": "assistant", "content": message.content},
                {"role": "user", "content": results},
            ]
        return message.content[0].text

    return entry


def gemini_loop(functions, *, stream=False):
    """The SDK calls the functions itself."""
    config = types.GenerateContentConfig(tools=list(functions))

    def entry(prompt):
        request = {"model": "gemini", "contents": prompt, "config": config}
        if not stream:
            return GEMINI.models.generate_content(**request).text
        return list(GEMINI.models.generate_content_stream(**request))[-1].text

    return entry


def langchain_agent(functions, *, stream=False, **options):
    agent = create_agent(ChatOpenAI(model="gpt", api_key=KEY, streaming=stream), list(functions), **options)
    return lambda prompt: agent.invoke({"messages": [("user", prompt)]})


def pydantic_ai_agent(functions, *, vendor="openai", **options):
    model = {
        "openai": lambda: OpenAIChatModel("gpt", provider=OpenAIProvider(api_key=KEY)),
        "anthropic": lambda: AnthropicModel("claude", provider=AnthropicProvider(api_key=KEY)),
        "google": lambda: GoogleModel("gemini", provider=GoogleProvider(api_key=KEY)),
        "openrouter": lambda: OpenRouterModel("openai/gpt", provider=OpenRouterProvider(api_key=KEY)),
    }[vendor]()
    agent = pydantic_ai.Agent(model, tools=list(functions), **options)

    async def entry(prompt):
        return (await agent.run(prompt)).output

    return entry


def openai_agents_agent(functions, *, stream=False, **options):
    model = agents_sdk.OpenAIResponsesModel("gpt", ASYNC_OPENAI)
    agent = agents_sdk.Agent(
        "test", model=model, tools=[*map(agents_sdk.function_tool, functions)], **options
    )

    async def entry(prompt):
        if not stream:
            return (await agents_sdk.Runner.run(agent, prompt)).final_output
        result = agents_sdk.Runner.run_streamed(agent, prompt)
        async for _ in result.stream_events():
            pass
        return result.final_output

    return entry
