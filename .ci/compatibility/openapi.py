"""The OpenAPI document: what clients that were generated from it send, and what they expect.

An input may accept more and require less. An output may get more fields, but no further types or enum values, because
generated clients reject those. Schemas keep their names, which are the names of generated types.
"""

import json
from collections.abc import Iterator
from typing import Any

from .facts import Direction, alternatives, has, needs

_METHODS = ("get", "put", "post", "delete", "patch", "head", "options", "trace")

# Keywords that mean nothing to a program.
_PROSE = {"description", "summary", "title", "examples", "deprecated"}

# Keywords that `_Document.schema` follows.
_STRUCTURE = {"$ref", "type", "enum", "anyOf", "items", "properties", "required", "additionalProperties"}

# An input may lose these keywords, but not get one.
_LIMITS = {"minimum", "maximum", "minItems", "maxItems", "minLength", "maxLength", "pattern"}


def facts(document: dict[str, Any]) -> set[str]:
    """The lines for all operations and schemas."""
    return set(_Document(document).lines())


class _Document:
    def __init__(self, document: dict[str, Any]) -> None:
        self.document = document
        # Describing an operation or a schema appends the schemas that it refers to.
        self.used: list[tuple[str, Direction]] = []

    def lines(self) -> Iterator[str]:
        for path, item in self.document["paths"].items():
            for method in item.keys() & _METHODS:
                yield from self.operation(f"{method.upper()} {path}", item[method], item.get("parameters", []))
        components = self.document["components"]
        for name, direction in self.used:
            yield from self.schema(f"{direction.value} {name}", components["schemas"][name], direction)
        yield from (f"schema: {name}" for name in components["schemas"])
        for name, scheme in components.get("securitySchemes", {}).items():
            yield from (f"security {name}: {key} is {_word(scheme[key])}" for key in scheme.keys() - _PROSE)

    def operation(self, route: str, operation: dict[str, Any], shared_parameters: list[Any]) -> Iterator[str]:
        name = operation["operationId"]
        yield f"{name}: is {route}"
        # Generators put an operation into the class of its tag.
        yield from (f"{name}: tag {tag}" for tag in operation.get("tags", []))
        for schemes in operation.get("security", self.document.get("security")) or [{}]:
            yield f"{name}: accepts {' and '.join(sorted(schemes)) or 'no login'}"

        required = []
        for parameter in map(self.resolve, [*shared_parameters, *operation.get("parameters", [])]):
            place = f"{parameter['in']}.{parameter['name']}"
            if parameter.get("required"):
                required.append(place)
            yield from self.schema(f"{name} {place}", parameter["schema"], Direction.INPUT)
        body = self.resolve(operation.get("requestBody", {}))
        if body.get("required"):
            required.append("body")
        yield from self.content(f"{name} body", body, Direction.INPUT)
        yield needs(name, required)

        yield has(f"{name} responses", operation["responses"])
        for status, response in operation["responses"].items():
            yield from self.content(f"{name} {status}", self.resolve(response), Direction.OUTPUT)

    def content(self, subject: str, message: dict[str, Any], direction: Direction) -> Iterator[str]:
        for media_type, content in message.get("content", {}).items():
            yield from self.schema(f"{subject} {media_type}", content.get("schema", {}), direction)

    def schema(self, subject: str, schema: dict[str, Any], direction: Direction) -> Iterator[str]:
        choices = [schema, *schema.get("anyOf", [])]
        types = [name for choice in choices for name in self.types(choice, direction)]
        yield alternatives(f"{subject} type", types or ["any"], direction)
        for choice in choices:
            yield from self.members(subject, choice, direction)
            # An unknown keyword gets a line too, so that no change passes unseen.
            for keyword in choice.keys() - _PROSE - _STRUCTURE - _LIMITS:
                yield f"{subject}: {keyword} is {_word(choice[keyword])}"
        if direction is Direction.INPUT:
            yield needs(f"{subject} limits", (limit for choice in choices for limit in _limits(choice)))

    def types(self, schema: dict[str, Any], direction: Direction) -> list[str]:
        """The name of a schema, the values of an enum, or else the JSON types."""
        if "$ref" in schema:
            name = schema["$ref"].rpartition("/")[2]
            if (name, direction) not in self.used:
                self.used.append((name, direction))
            return [name]
        if "enum" in schema:
            return [_word(value) for value in schema["enum"]]
        types = schema.get("type", [])
        return [types] if isinstance(types, str) else types

    def members(self, subject: str, schema: dict[str, Any], direction: Direction) -> Iterator[str]:
        if "items" in schema:
            yield from self.schema(f"{subject}[]", schema["items"], direction)
        if isinstance(schema.get("additionalProperties"), dict):
            yield from self.schema(f"{subject}.*", schema["additionalProperties"], direction)
        for name, field in schema.get("properties", {}).items():
            yield from self.schema(f"{subject}.{name}", field, direction)
        if "properties" in schema:
            required = schema.get("required", [])
            yield needs(subject, required) if direction is Direction.INPUT else has(subject, required)

    def resolve(self, value: dict[str, Any]) -> dict[str, Any]:
        """The parameter, body or response that `value` refers to, or else `value`."""
        if "$ref" not in value:
            return value
        target = self.document
        for key in value["$ref"].removeprefix("#/").split("/"):
            target = target[key]
        return target


def _limits(schema: dict[str, Any]) -> Iterator[str]:
    yield from (f"{keyword}={_word(schema[keyword])}" for keyword in schema.keys() & _LIMITS)
    if schema.get("additionalProperties") is False:
        yield "additionalProperties=false"


def _word(value: Any) -> str:
    """JSON without spaces."""
    return json.dumps(value, sort_keys=True, separators=(",", ":")).replace(" ", "\\u0020")
