"""The other ways in which a REST service makes a note and removes it. None of them may change a verdict."""

from pathlib import Path

from tests.enumerated.services import Rest, request

from sagaproof import rest, write

URL = Rest.url


class Voided(Rest):
    def delete(self, kind, ref, timeout=5, **extras):
        request("PATCH", f"{URL}/{kind}s/{ref}", {"status": "voided", **extras}, timeout=timeout)


class VoidedWithPut(Rest):
    def delete(self, kind, ref, timeout=5, **extras):
        request("PUT", f"{URL}/{kind}s/{ref}/void", extras, timeout=timeout)


class Archived(Rest):
    def delete(self, kind, ref, timeout=5, **extras):
        request("POST", f"{URL}/{kind}s/{ref}/archive", extras, timeout=timeout)


class CreatedWithPut(Rest):
    def create(self, kind, text):
        return request("PUT", f"{URL}/{kind}s/{slug(text)}", {"text": text})["id"]


class Linked(Rest):
    """The note exists, and is added to a contact."""

    def __init__(self, world, case):
        super().__init__(world, case)
        for kind in ("notes", "drafts"):
            for number in range(1, 6):
                world.shop.add(kind, id=f"step-{number}")

    def create(self, kind, text):
        return request("POST", f"{URL}/contacts/101/{kind}s", {"id": slug(text)})["id"]

    def delete(self, kind, ref, timeout=5, **extras):
        request("DELETE", f"{URL}/contacts/101/{kind}s/{ref}", params=extras, timeout=timeout)


class AddedAndRemoved(Rest):
    def create(self, kind, text):
        request("POST", f"{URL}/contacts/101/add{kind.title()}", {"name": slug(text)})
        return f"101 {slug(text)}"

    def delete(self, kind, ref, timeout=5, **extras):
        body = {"name": ref.split()[1], **extras}
        request("POST", f"{URL}/contacts/101/remove{kind.title()}", body, timeout=timeout)


class Declared(Rest):
    """No word says that a write-off is an undo."""

    SHOP = rest(
        URL,
        name="shop",
        writes=[
            write("POST /notes", undo="POST /write-offs", by="entry"),
            write("POST /drafts", undo="POST /write-offs"),
        ],
    )

    def delete(self, _kind, ref, timeout=5, **extras):
        request("POST", f"{URL}/write-offs", {"entry": ref, **extras}, timeout=timeout)


class Documented(Rest):
    """As at Xero, a PUT to the collection creates. As at Lago, the client chooses the code of a note."""

    SHOP = rest(URL, name="shop", openapi=Path(__file__).with_name("shop.yaml"))

    def create(self, kind, text):
        if kind == "draft":
            return request("PUT", f"{URL}/drafts", {"text": text})["sid"]
        return request("POST", f"{URL}/notes", {"note": {"code": slug(text)}})["note"]["code"]


def slug(text):
    return text.lower().replace(" ", "-")


REST_FORMS = {
    one.__name__: one
    for one in (
        Voided,
        VoidedWithPut,
        Archived,
        CreatedWithPut,
        Linked,
        AddedAndRemoved,
        Declared,
        Documented,
    )
}
