"""Repeating an upsert, or a request with a token that its SDK added, is no duplicate."""

import os
from contextlib import suppress
from unittest import mock

import boto3
import moto
import pytest
import requests
import responses
from tests.intercept.support import explored, findings

from sagaproof import observed, write
from sagaproof._wire.aws import aws_operation


class Doors:
    def lock(self, door):
        return door

    def unlock(self, door):
        return door


def lock_with_retry():
    with suppress(OSError):
        Doors().lock("front")
        return
    Doors().lock("front")


@pytest.mark.parametrize("fault", ["lost", "late", "late-end", "duplicate"])
@pytest.mark.parametrize("options", [{}, {"undo": "unlock"}, {"effect": "irreversible"}], ids=str)
def test_repeated_upsert_has_one_effect(fault, options):
    doors = observed(Doors, writes=[write("lock", idempotent=True, **options)])
    campaign = explored(lock_with_retry, f"doors.lock.1={fault}", systems=[doors])
    assert findings(campaign) == set()
    assert len(campaign.replayed.effects) == 1


def test_upsert_after_its_undo_is_a_new_effect():
    def saga():
        for call in (Doors().lock, Doors().unlock, Doors().lock):
            call("front")

    campaign = explored(
        saga, "", systems=[observed(Doors, writes=[write("lock", undo="unlock", idempotent=True)])]
    )
    assert [effect.id for effect in campaign.replayed.residue] == [2]


@pytest.mark.parametrize(
    ("operation", "token", "is_idempotent"),
    [
        ("ec2.CreateVolume", "ClientToken", False),
        ("secretsmanager.CreateSecret", "ClientRequestToken", False),
        ("stepfunctions.CreateActivity", None, True),
        ("s3.UploadPart", None, True),
        ("s3.AbortMultipartUpload", None, True),
        ("s3.CompleteMultipartUpload", None, True),
        ("ec2.StopInstances", None, True),
        ("s3.CreateMultipartUpload", None, False),
        ("sqs.SendMessage", None, False),
        ("sqs.NoSuchOperation", None, False),
        ("no-such-service.PutThing", None, False),
    ],
)
def test_what_is_known_of_an_aws_operation(operation, token, is_idempotent):
    assert aws_operation(operation)[:2] == (token, is_idempotent)


@pytest.fixture(scope="module")
def aws():
    made_up = {"AWS_ACCESS_KEY_ID": "x", "AWS_SECRET_ACCESS_KEY": "x", "AWS_EC2_METADATA_DISABLED": "true"}
    with mock.patch.dict(os.environ, made_up), moto.mock_aws():
        yield boto3.Session(region_name="us-east-1")


def replay(saga, plan, *writes):
    campaign = explored(saga, plan, systems=[observed("aws", writes=writes)])
    assert not campaign.errors
    return campaign.replayed


@pytest.mark.parametrize(("options", "effects"), [({}, 1), ({"idempotent": False}, 2)])
def test_retry_of_an_idempotent_aws_operation(aws, options, effects):
    s3 = aws.client("s3")
    s3.create_bucket(Bucket="backups")
    where = {"Bucket": "backups", "Key": "monday"}
    where["UploadId"] = s3.create_multipart_upload(**where)["UploadId"]

    def saga():
        s3.upload_part(PartNumber=1, Body=b"data", **where)

    assert len(replay(saga, "aws.s3_UploadPart.1=lost", write("s3.UploadPart", **options)).effects) == effects


@pytest.mark.slow
@pytest.mark.parametrize(
    ("options", "calls", "token", "effects"),
    [
        ({}, 1, {}, 1),
        ({"key": False}, 1, {}, 2),
        ({}, 2, {}, 2),
        ({}, 2, {"ClientToken": "order-7"}, 1),
    ],
    ids=["added by botocore", "key=False", "added anew for each call", "given"],
)
def test_retry_with_an_idempotency_token(aws, options, calls, token, effects):
    ec2 = aws.client("ec2")

    def saga():
        for _ in range(calls):
            ec2.create_volume(AvailabilityZone="us-east-1a", Size=1, **token)

    history = replay(saga, "aws.ec2_CreateVolume.1=lost", write("ec2.CreateVolume", **options))
    assert len(history.effects) == effects


@pytest.mark.slow
def test_aws_undo_is_bound_by_the_parameters_that_it_requires(aws):
    ec2 = aws.client("ec2")
    volume = ec2.create_volume(AvailabilityZone="us-east-1a", Size=1)["VolumeId"]
    other = ec2.create_volume(AvailabilityZone="us-east-1a", Size=1)["VolumeId"]

    def saga():
        first, _ = (ec2.create_snapshot(VolumeId=source)["SnapshotId"] for source in (volume, other))
        ec2.delete_snapshot(SnapshotId=first)
        ec2.create_tags(Resources=[volume], Tags=[{"Key": "state", "Value": "saved"}])
        ec2.delete_tags(Resources=[other])
        ec2.delete_tags(Resources=[volume])

    writes = (
        write("ec2.CreateSnapshot", undo="ec2.DeleteSnapshot"),
        write("ec2.CreateTags", undo="ec2.DeleteTags"),
    )
    targets = [call.undoes and call.undoes.call for call in replay(saga, "", *writes).calls]
    assert targets == [None, None, 0, None, None, 3]


@pytest.mark.slow
def test_aws_operations_that_undo_each_other(aws):
    ec2, zone = aws.client("ec2"), {"AvailabilityZone": "us-east-1a"}

    def replace_disk(server, old):
        new = ec2.create_volume(Size=1, **zone)["VolumeId"]
        ec2.create_tags(Resources=[new], Tags=[{"Key": "role", "Value": "data"}])
        ec2.detach_volume(VolumeId=old, InstanceId=server, Device="/dev/sdf")
        ec2.attach_volume(VolumeId=new, InstanceId=server, Device="/dev/sdf")
        ec2.detach_volume(VolumeId=new, InstanceId=server, Device="/dev/sdf")
        ec2.attach_volume(VolumeId=old, InstanceId=server, Device="/dev/sdf")
        ec2.delete_volume(VolumeId=new)

    def test():
        started = ec2.run_instances(ImageId="ami-12c6146b", MinCount=1, MaxCount=1, Placement=zone)
        server, old = started["Instances"][0]["InstanceId"], ec2.create_volume(Size=1, **zone)["VolumeId"]
        ec2.attach_volume(VolumeId=old, InstanceId=server, Device="/dev/sdf")
        replace_disk(server, old)

    writes = [
        write("ec2.CreateVolume", undo="ec2.DeleteVolume"),
        write("ec2.CreateTags", undo="ec2.DeleteTags"),
        write("ec2.DetachVolume", undo="ec2.AttachVolume"),
        write("ec2.AttachVolume", undo="ec2.DetachVolume"),
    ]
    history = explored(test, "", saga=replace_disk, systems=[observed("aws", writes=writes)]).replayed
    assert [call.undoes and call.undoes.call for call in history.calls] == [None, None, None, None, 3, 2, 0]


def test_restore_with_its_own_key_is_no_retry_of_a_failed_update():
    def test(world):
        world.crm.add_ticket("9104")
        for key, status in [("c1", "solved"), ("c2", "solved"), ("undo-c1", "open"), ("undo-c2", "solved")]:
            with suppress(OSError):
                world.direct.crm.set_ticket_status(ticket_id="9104", status=status, key=key)

    history = explored(test, "crm.set_ticket_status.2=refused", systems=["crm"]).replayed
    assert [len(call.arrivals) for call in history.calls] == [1, 1, 1, 1]


def test_a_declaration_can_name_a_field_of_a_multipart_form():
    @responses.activate
    def upload():
        responses.post("https://files.test/files")
        form = {"name": (None, "a.txt"), "file": ("a.txt", b"text")}
        requests.post("https://files.test/files", files=form, timeout=5).raise_for_status()

    files = observed("https://files.test", name="files", writes=[write("POST /files", ref="name")])
    campaign = explored(upload, "files.post_files.1=lost", systems=[files])
    assert not campaign.errors
    assert len(campaign.replayed.effects) == 1
