"""The hooks of mkdocs.yml: they take the menu from the index, render the pages, and report broken links.

The pages are in GitHub's Markdown. MkDocs' own parser would flatten their nested lists, miss tables, and give headings
other anchors, so markdown-it renders them instead.
"""

import collections
import html
import logging
import os
import pathlib
import re
import urllib.parse
from typing import Any

from markdown.extensions.toc import nest_toc_tokens  # type: ignore[import]
from markdown_it import MarkdownIt
from mkdocs.structure.toc import get_toc

LOG = logging.getLogger("mkdocs.manual")  # A warning fails the build.


def on_config(config: Any) -> None:
    index = pathlib.Path(config.docs_dir, "README.md").read_text()
    config.nav = [{"Index": "README.md"}]
    for section in index.split("\n## ")[1:]:
        links = re.findall(r"\[([^]]+)\]\(([\w/]+\.md)\)", section)
        config.nav.append({section.split()[0]: [{title.replace("`", ""): path} for title, path in links]})


def on_page_markdown(markdown: str, page: Any, **_: Any) -> str:
    """Keeps the text from MkDocs' parser."""
    page.meta["text"] = markdown
    return ""


def with_site_links(content: str, source: pathlib.Path, docs: pathlib.Path) -> str:
    """A link into the sources becomes a plain path, as in pages.cmake."""

    def rewrite(link: re.Match[str]) -> str:
        target, anchor, text = link.groups()
        file = (source.parent / target).resolve()
        if file.is_relative_to(docs):
            return f'<a href="{re.sub("[.]md$", ".html", target.replace("README.md", "index.md"))}{anchor}">{text}</a>'
        if not file.exists():
            LOG.warning("%s has a broken link: %s", source.name, target)
        path = os.path.relpath(file, docs.parent)
        return f"<code>{path}</code>" if f"/{path}".endswith(f"/{text}") else f"{text} (<code>{path}</code>)"

    return re.sub(r'(?s)<a href="([^":#]+)(#[^"]*|)">(.*?)</a>', rewrite, content)


def with_anchors(content: str) -> tuple[str, list[dict[str, Any]]]:
    """Gives each heading the anchor that GitHub gives it. Also returns the headings."""
    headings: list[dict[str, Any]] = []
    counts: collections.Counter[str] = collections.Counter()

    def rewrite(heading: re.Match[str]) -> str:
        level, title = heading[1], re.sub("<.*?>", "", heading[2])
        slug = re.sub(r"[^\w\- ]", "", html.unescape(title).lower()).replace(" ", "-")
        anchor = f"{slug}-{counts[slug]}" if counts[slug] else slug
        counts[slug] += 1
        headings.append({"level": int(level), "id": anchor, "name": title})
        return f'<h{level} id="{anchor}">{heading[2]}</h{level}>'

    return re.sub(r"<h(\d)>(.*)</h\d>", rewrite, content), headings


def on_page_content(_html: str, page: Any, config: Any, **_: Any) -> str:
    content, headings = with_anchors(MarkdownIt().enable("table").render(page.meta["text"]))
    page.toc = get_toc(nest_toc_tokens(headings))
    return with_site_links(content, pathlib.Path(page.file.abs_src_path), pathlib.Path(config.docs_dir).resolve())


def on_post_build(config: Any) -> None:
    site = pathlib.Path(config.site_dir).resolve()
    pages = {page: page.read_text() for page in site.rglob("*.html") if page.name != "404.html"}
    for page, text in pages.items():
        for path, anchor in sorted(set(re.findall(r'(?:href|src)="([^":#]*)(?:#([^"]*))?"', text))):
            target = pathlib.Path(os.path.normpath(page.parent / path)) if path else page
            if not target.exists() or (anchor and f'id="{urllib.parse.unquote(anchor)}"' not in pages.get(target, "")):
                LOG.warning("%s has a broken link: %s", page.name, f"{path}#{anchor}".rstrip("#"))
