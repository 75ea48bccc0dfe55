"""An ordinary test on respx, explored with one decorator."""

import httpx
from sagaproof import explore, observed, write

rooms = observed("https://rooms.example", canned=True, writes=[
    write("POST /holds", undo="DELETE /holds/{id}"), write("POST /bookings")])  # fmt: skip


def book(room):
    with httpx.Client(base_url="https://rooms.example", timeout=5) as http:
        response = http.post("/holds", json={"room": room})
        response.raise_for_status()
        hold = response.json()["id"]
        try:
            http.post("/bookings", json={"hold": hold}).raise_for_status()
        except httpx.HTTPStatusError:
            http.delete(f"/holds/{hold}")
            raise


@explore(saga=book, systems=[rooms], families=["rejection"], faults=1)
def test_book(respx_mock, tmp_path):
    respx_mock.post("https://rooms.example/holds").respond(201, json={"id": "h1"})
    booking = respx_mock.post("https://rooms.example/bookings").respond(201)
    book("7")
    assert booking.call_count == 1
    assert not list(tmp_path.iterdir())
