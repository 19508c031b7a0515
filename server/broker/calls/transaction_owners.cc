#include "server/broker/calls/transaction_owners.h"

#include <algorithm>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "flotilla/v1/transaction.pb.h"
#include "proto/methods.h"
#include "server/broker/limits.h"

namespace flotilla::broker {
namespace {

struct OwnerLookups {
  std::map<int64_t, std::vector<v1::OpenTransaction*>> by_id;
  size_t in_flight = 0;
  std::function<void()> done;

  void OnResponse(int64_t id, const Result<v1::GetTransactionResponse>& response) {
    if (response.ok()) {
      for (v1::OpenTransaction* open : by_id.at(id)) {
        open->set_transactional_id(response->transaction().transactional_id());
        open->set_group(response->transaction().group());
        open->set_user(response->transaction().user());
      }
    }
    if (--in_flight == 0) done();
  }
};

}  // namespace

v1::OpenTransaction DescribeOpenTransaction(const partition::OpenTransaction& open) {
  v1::OpenTransaction described;
  described.set_transaction_id(static_cast<int64_t>(open.id.value()));
  described.set_first_offset(static_cast<int64_t>(open.first_offset.value()));
  described.set_start_time_ms(open.append_timestamp_ms);
  described.set_producer_id(static_cast<int64_t>(open.producer_id));
  return described;
}

void AddTransactionOwners(const MemberContext& member, const Caller& caller, const std::vector<v1::OpenTransaction*>& open,
                          std::function<void()> done) {
  if (open.empty()) return done();
  const auto lookups = std::make_shared<OwnerLookups>();
  for (v1::OpenTransaction* transaction : open) lookups->by_id[transaction->transaction_id()].push_back(transaction);
  lookups->in_flight = lookups->by_id.size();
  lookups->done = std::move(done);
  // The description is still useful without owners, so it must not time out because of them.
  const MonotonicTime now = member.time.clock().Now();
  const Caller behalf{.principal = caller.principal,
                      .address = caller.address,
                      .deadline = now + std::min<Duration>(limits::kDescribeTimeout, (caller.deadline - now) / 2)};
  for (const auto& entry : lookups->by_id) {
    v1::GetTransactionRequest request;
    request.set_transaction_id(entry.first);
    member.board.Begin(0, PathOf<v1::GetTransactionRequest>(), request.SerializeAsString(), behalf,
                       [lookups, id = entry.first](const Result<std::string>& bytes) {
                         lookups->OnResponse(id, Decoded<v1::GetTransactionResponse>(bytes));
                       });
  }
}

}  // namespace flotilla::broker
