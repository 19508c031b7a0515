"""Responses other than Fetch count against limits.response_memory."""
import socket

from confluent_kafka import KafkaError
from confluent_kafka.admin import ConfigResource

from gateway_scene import GatewayScene
from kafka_wire import NO_TAGS, Api, array, compact_array, compact_string, int8, int16, int32, string
from nodes import wait_until
from scene import main

TIMED_OUT = KafkaError.REQUEST_TIMED_OUT


def create_topics(connection, names, validate_only):
    """(error, whether there are configs, error of the configs) for each topic."""
    topics = [compact_string(name) + int32(1) + int16(1) + compact_array([]) * 2 + NO_TAGS for name in names]
    response = connection.call(Api.CreateTopics, 5, compact_array(topics) + int32(0) + int8(validate_only) + NO_TAGS, flexible=True)

    def topic():
        _, error, _, _ = response.string(), response.int16(), response.string(), response.take(6)
        configs = response.array(lambda: (response.string(), response.string(), response.take(3), response.tags()))
        return error, bool(configs), int.from_bytes(response.tags().get(0, b""), "big")

    response.int32()
    return response.array(topic)


def describe_topic_configs(connection, names):
    """(error, whether there are configs) for each topic. Synonyms and documentation are included."""
    resources = [int8(ConfigResource.Type.TOPIC.value) + string(name) + array(None) for name in names]
    response = connection.call(Api.DescribeConfigs, 3, array(resources) + int8(1) + int8(1))

    def config():
        response.string(), response.string(), response.take(3)
        response.array(lambda: (response.string(), response.string(), response.int8()))
        return response.int8(), response.string()

    def result():
        error, _, _, _ = response.int16(), response.string(), response.int8(), response.string()
        return error, bool(response.array(config))

    response.int32()
    return response.array(result)


class ResponseMemoryTest(GatewayScene):
    GATEWAY_SETTINGS = {"limits": {"response_memory": "1MiB"}}

    def held(self):
        return self.gateway.metric("flotilla_gateway_kafka_response_memory_bytes")

    def test_create_topics_omits_the_configs_that_do_not_fit(self):
        results = create_topics(self.raw_connection(), [f"validated-{number}" for number in range(800)], validate_only=True)
        self.assertEqual((results[0], results[-1]), ((0, True, 0), (0, False, TIMED_OUT)))
        self.assertEqual(len(set(results)), 2)

    def test_describe_configs_refuses_the_topics_that_do_not_fit(self):
        connection = self.raw_connection()
        names = [f"described-{number}" for number in range(110)]
        self.assertEqual(set(create_topics(connection, names, validate_only=False)), {(0, True, 0)})
        # A refused topic is not looked up, so the last ones need not exist.
        results = describe_topic_configs(connection, names + [f"missing-{number}" for number in range(40)])
        self.assertEqual((results[0], results[-1]), ((0, True), (TIMED_OUT, False)))
        self.assertEqual(describe_topic_configs(connection, names[-1:]), [(0, True)])

    def test_any_unread_response_is_counted(self):
        slow = self.raw_connection()
        slow.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        slow.send(Api.Metadata, 4, array([string(f"{number:30000}") for number in range(400)]) + int8(0))  # the response repeats them
        wait_until("the response is counted", lambda: self.held() > 12_000_000)
        slow.close()
        wait_until("its memory is released", lambda: self.held() == 0)


if __name__ == "__main__":
    main()
