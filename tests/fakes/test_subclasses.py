"""Which compensations a subclass of a bundled fake inherits."""

from sagaproof import operation
from sagaproof_fakes.crm import Crm


def undos_of_add_note(fake):
    return [name for name, declared in fake.operations().items() if "add_note" in declared.undoes]


def test_a_redeclared_operation_keeps_its_undo():
    class Keyless(Crm):
        @operation(effect="reversible", ref="id", key=False)
        def add_note(self, ticket_id: str, text: str):
            return super().add_note(ticket_id, text)

    assert undos_of_add_note(Keyless()) == ["delete_note"]


def test_a_redeclared_operation_can_name_another_undo():
    class Hiding(Crm):
        @operation(effect="reversible", ref="id", undo="hide_note")
        def add_note(self, ticket_id: str, text: str):
            return super().add_note(ticket_id, text)

        @operation(effect="reversible", ref="note_id")
        def hide_note(self, note_id: str):
            return self.delete_note(note_id)

    assert undos_of_add_note(Hiding()) == ["hide_note"]


def test_a_redeclared_undo_stays_linked():
    class Keyless(Crm):
        @operation(effect="reversible", ref="note_id", key=False)
        def delete_note(self, note_id: str):
            return super().delete_note(note_id)

    assert undos_of_add_note(Keyless()) == ["delete_note"]


def test_a_subclass_can_remove_an_undo():
    class AppendOnly(Crm):
        delete_note = None

    assert undos_of_add_note(AppendOnly()) == ["undo_add_note"]  # the default for a reversible write
