"""Functions and types of the public headers, with the comments before them: what the manual pages of section 3 are made of."""
import re

HEADERS = ("walrus.h", "walrus_consume.h", "walrus_error.h", "walrus_inspect.h", "walrus_repair.h",
           "walrus_metadata.h", "walrus_undo.h", "walrus_backup.h",
           "walrus_jobs.h", "walrus_compress.h", "walrus_once.h")

ITEM = re.compile(r"""
    (?P<comment>/\*.*?\*/)
  | (?P<type>^(?:struct|enum)\ (?P<name>walrus_\w+)\ \{.*?\};)
  | (?P<function>^[a-z][\w\ ]*[\ *](?P<call>walrus_\w+)\([^;{]*\);)
  | (?P<blank>\n[ \t]*\n)
  | .
""", re.X | re.M | re.S)


def words(comment):
    """A comment as paragraphs."""
    lines = [re.sub(r"^\s*\*? ?", "", line) for line in comment.strip()[2:-2].strip().split("\n")]
    return [" ".join(part.split()) for part in re.split(r"\n\s*\n", "\n".join(lines)) if part.strip()]


def read(folder):
    """name -> {header, text, comment (paragraphs), kind}. What follows without a blank line shares the comment before."""
    found = {}
    for header in HEADERS:
        comment, shared = [], []
        for item in ITEM.finditer((folder / header).read_text()):
            if item["comment"]:
                comment = [] if item["comment"].startswith(("/* ----", "/* private")) else words(item["comment"])
                shared = []
            elif item["blank"]:
                comment, shared = [], []
            elif item["type"] or item["function"]:
                name = item["name"] or item["call"]
                found[name] = {"header": header, "kind": "type" if item["type"] else "function",
                               "text": item["type"] or item["function"], "comment": comment or shared}
                comment, shared = [], comment or shared
    return found
