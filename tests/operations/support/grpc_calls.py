"""Calls any gRPC method of api_samples.GRPC. The message types come from net/schema."""

import functools
import subprocess
from pathlib import Path

import grpc
from google.protobuf import descriptor_pb2, message_factory

from api_samples import GRPC


@functools.cache
def _message_types():
    root = Path(__file__).resolve().parents[3]
    schemas = [str(path.relative_to(root)) for path in root.glob("net/schema/*.proto")]
    descriptors = subprocess.check_output(
        ["protoc", "--descriptor_set_out=/dev/stdout", *schemas], cwd=root)
    files = descriptor_pb2.FileDescriptorSet.FromString(descriptors).file
    return message_factory.GetMessages(files)


_message_types()  # before gRPC starts its threads, which do not tolerate a fork


def encode(path, filled):
    return _message_types()[GRPC[path].message](**filled).SerializeToString()


def decode(type_name, data):
    return _message_types()[type_name].FromString(data)


def channel(node):
    return grpc.insecure_channel(node.address, options=[
        ("grpc.max_receive_message_length", -1), ("grpc.max_send_message_length", -1),
        ("grpc.enable_http_proxy", 0), ("grpc.max_reconnect_backoff_ms", 200)])


def call(connection, path, messages, token=None, timeout=60, replies=1):
    """Sends encoded messages and returns (status name, error text, encoded replies).

    The call is cancelled after `replies` replies, and then has the status "OK".
    """
    metadata = [("token", token)] if token else []
    stream = connection.stream_stream(path)(iter(messages), timeout=timeout, metadata=metadata)
    received = []
    try:
        for reply in stream:
            received.append(reply)
            if len(received) == replies:
                break
    except grpc.RpcError as error:
        return error.code().name, error.details(), received
    finally:
        stream.cancel()
    return "OK", "", received
