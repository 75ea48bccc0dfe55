"""AWS batches whose entries are refused inside a 200 response."""

import boto3
import botocore.session
import moto
import pytest
from botocore.stub import Stubber
from botocore.validate import validate_parameters
from tests.intercept.support import explored, findings

from sagaproof import observed, write
from sagaproof._wire.aws import aws_operation

BATCHES = {"families": ["batch"]}
SEND = observed("aws", writes=[write("sqs.SendMessageBatch", effect="irreversible")])
REFUSED = "aws.sqs_SendMessageBatch.1=entries-refused"


@pytest.fixture
def session(monkeypatch):
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    with moto.mock_aws():
        yield boto3.Session("made-up", "made-up", region_name="us-east-1")


def enqueue(sqs, url, texts, policy):
    for _ in range(3):
        entries = [{"Id": str(number), "MessageBody": text} for number, text in enumerate(texts)]
        failed = sqs.send_message_batch(QueueUrl=url, Entries=entries).get("Failed")
        if not failed or policy == "ignore":
            return
        if policy == "resend the refused":
            texts = [texts[int(entry["Id"])] for entry in failed]
    raise RuntimeError(f"{texts} were not queued")


@pytest.mark.sampled(3)
@pytest.mark.parametrize("level", ["basic", "strict"])
@pytest.mark.parametrize(
    ("policy", "texts", "queued", "is_correct"),
    [
        ("ignore", "abc", "a", False),
        ("ignore", "a", "", False),
        ("resend the refused", "abc", "abc", True),
        ("resend the refused", "a", "a", True),
        ("resend all", "abc", "aabc", False),
    ],
)
def test_refused_entries_never_reach_the_backend(session, level, policy, texts, queued, is_correct):
    sqs = session.client("sqs")
    url = sqs.create_queue(QueueName="jobs")["QueueUrl"]
    contents = set()

    def drained():
        messages = sqs.receive_message(QueueUrl=url, MaxNumberOfMessages=10).get("Messages", [])
        return "".join(sorted(message["Body"] for message in messages))

    def test():
        contents.add(drained())
        enqueue(sqs, url, list(texts), policy)

    found = findings(explored(test, saga=enqueue, systems=[SEND], level=level, **BATCHES))
    contents.add(drained())
    assert {finding.split()[1] for finding in found} == (set() if is_correct else {REFUSED})
    assert (f"applied-once {REFUSED}" in found) == (policy == "resend all")
    assert queued in contents
    assert contents <= {"", texts, queued}


@pytest.mark.parametrize("policy", ["ignore", "resend the refused"])
def test_the_fault_is_a_default_and_works_with_a_recorder(session, policy):
    sqs = session.client("sqs")
    sent = [{"Id": number, "MessageId": f"m{number}", "MD5OfMessageBody": ""} for number in "01"]

    def test():
        with Stubber(sqs) as stubber:
            stubber.add_response("send_message_batch", {"Successful": sent, "Failed": []})
            enqueue(sqs, "jobs-url", ["a", "b"], policy)

    found = findings(explored(test, saga=enqueue, systems=[SEND], level="basic"))
    assert (f"completed-is-complete {REFUSED}" in found) == (policy == "ignore")
    assert bool(found) == (policy == "ignore")


@pytest.mark.parametrize("count", [1, 3, 5])
def test_the_batch_writer_of_boto3_is_correct(session, count):
    """It sends the unprocessed items together with later ones, in the low-level format."""
    table = session.resource("dynamodb").create_table(
        TableName="orders",
        KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
        AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "N"}],
        BillingMode="PAY_PER_REQUEST",
    )

    def store():
        with boto3.dynamodb.table.BatchWriter("orders", table.meta.client, flush_amount=3) as writer:
            for number in range(count):
                writer.put_item({"id": number})

    def test():
        store()

    systems = [observed("aws", writes=[write("dynamodb.BatchWriteItem")])]
    campaign = explored(test, "aws.dynamodb_BatchWriteItem.1=entries-refused", saga=store, systems=systems)
    assert not findings(campaign)


@pytest.mark.parametrize("fixed", [False, True])
def test_a_compensation_has_to_read_the_errors_of_its_batch(session, fixed):
    s3, sqs = session.client("s3"), session.client("sqs")
    s3.create_bucket(Bucket="files")
    url = sqs.create_queue(QueueName="jobs")["QueueUrl"]

    def publish():
        s3.put_object(Bucket="files", Key="report-1", Body=b"text")
        try:
            sqs.send_message(QueueUrl=url, MessageBody="ready")
        except Exception:
            request = {"Bucket": "files", "Delete": {"Objects": [{"Key": "report-1"}]}}
            if s3.delete_objects(**request).get("Errors") and fixed:
                s3.delete_objects(**request)
            raise

    def test():
        publish()

    writes = [write("s3.PutObject", undo="s3.DeleteObjects"), write("sqs.SendMessage", effect="irreversible")]
    plan = "aws.sqs_SendMessage.1=422,aws.s3_DeleteObjects.1=entries-refused"
    campaign = explored(test, plan, saga=publish, systems=[observed("aws", writes=writes)], level="basic")
    assert bool(findings(campaign)) != fixed


@pytest.mark.parametrize(
    ("path", "params", "refusals"),
    [
        ("sqs.DeleteMessageBatch", {"Entries": [{"Id": "a"}, {"Id": "b"}]}, "Failed"),
        ("sns.PublishBatch", {"PublishBatchRequestEntries": [{"Id": "a"}, {"Id": "b"}]}, "Failed"),
        ("events.PutEvents", {"Entries": [{}, {}]}, "FailedEntryCount"),
        ("kinesis.PutRecords", {"Records": [{}, {}]}, "FailedRecordCount"),
        ("firehose.PutRecordBatch", {"Records": [{}, {}]}, "FailedPutCount"),
        ("dynamodb.BatchWriteItem", {"RequestItems": {"first": [{}], "second": [{}]}}, "UnprocessedItems"),
        ("s3.DeleteObjects", {"Delete": {"Objects": [{"Key": "a"}, {"Key": "b"}]}}, "Errors"),
    ],
)
def test_a_refusal_fits_the_model_of_its_operation(path, params, refusals):
    service, name = path.split(".")
    output = aws_operation(path).batch.refusing({}, params, 1)
    model = botocore.session.get_session().get_service_model(service).operation_model(name)
    validate_parameters(output, model.output_shape)
    assert output[refusals] == 1 or len(output[refusals]) == 1


@pytest.mark.parametrize("path", ["sqs.SendMessage", "events.PutTargets", "dynamodb.TransactWriteItems"])
def test_other_operations_are_no_batches(path):
    assert aws_operation(path).batch is None
