"""Answers the questions in a queue, and stores each token as soon as it is generated."""

import asyncio
import math
import os
import re
from collections.abc import AsyncIterator
from pathlib import Path

from kalam_link import AsyncClient, Effect, Row

PAGES = sorted((Path(__file__).parents[2] / "docs").rglob("*.md"))
PARAGRAPHS = [p for page in PAGES for p in page.read_text("utf-8").split("\n\n") if len(p) > 200 and p[0].isalpha()]


async def generate(question: str, so_far: list[str]) -> AsyncIterator[str]:
    """Continue an answer. This one quotes the most relevant paragraph of the manual."""
    words = sorted(set(re.findall(r"\w{4,}", question.lower())))
    rarity = {w: math.log(len(PARAGRAPHS) / (1 + sum(w in p.lower() for p in PARAGRAPHS))) for w in words}
    best = max(PARAGRAPHS, key=lambda p: sum(rarity[w] for w in words if w in p.lower()))
    for word in best.split()[len(so_far) :]:
        await asyncio.sleep(0.05)
        yield word + " "


async def main() -> None:
    async with AsyncClient(os.environ["KALAM_URL"]) as client:
        tokens = client.event_table("tokens")

        async def answer(question: Row) -> Effect:
            # After a crash, the answer continues. The expected version excludes a second agent.
            so_far = [token["text"] for token in await tokens.read(question["id"])]
            async with tokens.writer(question["id"], expected_version=len(so_far)) as writer:
                async for text in generate(question["text"], so_far):
                    await writer.append({"text": text})
            return Effect("INSERT INTO tokens (stream, text) VALUES ($1, '')", [question["id"]])

        await asyncio.gather(*(client.work("unanswered", answer) for _ in range(4)))


asyncio.run(main())
