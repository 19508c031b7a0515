// The topic setting schema_validation, for both listeners. Event loop thread only. Reference parameters outlive the task.
#pragma once

#include "client/gateway/schemas/schema_service.h"

namespace flotilla::gateway {

schemas::Validation ValidationOf(const v1::TopicMetadata& topic);

struct ValidationResult {
  // INVALID_RECORD, PERMISSION_DENIED if the caller may not write to the topic, or REGISTRY_UNAVAILABLE.
  client::Error error;
  int32_t record_index = 0;  // of INVALID_RECORD
};

// For the gRPC methods over HTTP, whose records are not validated: refuses a Produce or a Commit to a topic that validates.
Task<client::Error> RefuseUnvalidatedWrites(Backend& backend, Caller& caller, const google::protobuf::Message& call);

// The batch may be compressed.
Task<ValidationResult> ValidateBatch(SchemaService& service, Caller& caller, const v1::TopicMetadata& topic,
                                     const client::BatchView& batch);

}  // namespace flotilla::gateway
