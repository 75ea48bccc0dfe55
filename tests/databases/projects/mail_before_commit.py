"""A post_save handler mails reviewers inside transaction.atomic. The fix is transaction.on_commit."""

import smtplib
import socketserver
import threading

import django
import pytest
from django.conf import settings
from django.core import mail
from django.db import connection, models, transaction
from django_settings import DATABASES

from sagaproof import database, explore, observed, write


class Smtp(socketserver.StreamRequestHandler):
    def handle(self):
        self.wfile.write(b"220 ready\r\n")
        for line in self.rfile:
            if line.upper().startswith(b"DATA"):
                self.wfile.write(b"354 go on\r\n")
                b"".join(iter(self.rfile.readline, b".\r\n"))
            self.wfile.write(b"221 bye\r\n" if line.upper().startswith(b"QUIT") else b"250 ok\r\n")


SERVER = socketserver.TCPServer(("127.0.0.1", 0), Smtp)
threading.Thread(target=SERVER.serve_forever, daemon=True).start()
settings.configure(DATABASES=DATABASES)
django.setup()
settings.EMAIL_HOST, settings.EMAIL_PORT = SERVER.server_address
mail.DNS_NAME._fqdn = "localhost"


class Draft(models.Model):
    state = models.TextField(default="open")

    class Meta:
        app_label = "press"


def notify():
    mail.send_mail("Please review", "A draft waits.", "press@example.com", ["ada@example.com"])


def on_saved(instance, **_):
    if instance.state != "submitted":
        return
    if instance.form == "fixed":
        transaction.on_commit(notify)
    else:
        notify()


models.signals.post_save.connect(on_saved, sender=Draft)


@transaction.atomic
def submit(form):
    draft = Draft.objects.get()
    draft.state, draft.form = "submitted", form
    draft.save()


with connection.schema_editor() as editor:
    editor.create_model(Draft)

SMTP = observed(smtplib.SMTP, name="mail", writes=[write("sendmail", effect="irreversible")])


@pytest.mark.parametrize("form", ["buggy", "fixed"])
@explore(saga=submit, systems=[SMTP, database(connection)])
def test_submit(form):
    Draft.objects.create()
    submit(form)
