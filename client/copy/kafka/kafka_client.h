// One librdkafka consumer handle, which joins no group and commits nothing. One thread at a time.
#pragma once

#include <librdkafka/rdkafka.h>

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "client/copy/clusters.h"

namespace flotilla::copy {

// Owns an object of librdkafka: KafkaPointer<rd_kafka_queue_t, rd_kafka_queue_destroy>.
template <auto Destroy>
struct KafkaDeleter {
  template <typename T>
  void operator()(T* object) const {
    Destroy(object);
  }
};
template <typename T, auto Destroy>
using KafkaPointer = std::unique_ptr<T, KafkaDeleter<Destroy>>;
using KafkaQueue = KafkaPointer<rd_kafka_queue_t, rd_kafka_queue_destroy>;

enum class KafkaIsolation : uint8_t { kReadCommitted, kReadUncommitted };

// INVALID_ARGUMENT names the property, and never shows its value.
Error CheckKafkaOptions(const KafkaOptions& options);

// Kafka's error with the reason and the retry class of the nearest Flotilla error.
Error KafkaError(rd_kafka_resp_err_t code, const std::string& message);

class KafkaClient {
 public:
  // INVALID_ARGUMENT: a property is rejected, or a file that it names cannot be read.
  static Result<std::unique_ptr<KafkaClient>> Create(const KafkaOptions& options, KafkaIsolation isolation);

  rd_kafka_t* handle() const { return handle_.get(); }
  int timeout_ms() const { return timeout_ms_; }

  // The error of a request, with its likely cause: a request to brokers that refuse the connection just times out.
  Error Explain(rd_kafka_resp_err_t code, const std::string& what);
  // Not OK if all brokers became unreachable since the last call.
  Error TakeOutage();
  // A broker has responded, so the connection errors until now explain no later failure.
  void ClearConnectionError();

  // The offsets of partitions at RD_KAFKA_OFFSET_BEGINNING or RD_KAFKA_OFFSET_END. With kReadCommitted, the end is the last stable offset.
  Result<std::vector<int64_t>> ListOffsets(const std::string& topic, const std::vector<int32_t>& partitions, int64_t point, int timeout_ms);

 private:
  KafkaClient() = default;
  static void OnError(rd_kafka_t* handle, int code, const char* reason, void* client);

  int timeout_ms_ = 0;
  bool has_scram_defect_ = false;
  Error connection_error_;  // the latest since a response
  Error outage_;
  KafkaPointer<rd_kafka_t, rd_kafka_destroy> handle_;
};

}  // namespace flotilla::copy
