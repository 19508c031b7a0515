package flotilla.client;

/** One membership in a group, from joining to leaving. Its consumer's monitor guards it. */
abstract sealed class Member permits PollingMember, FetchingMember {
  final GroupSession session;
  final FetchBuffer records;

  Member(GroupSession session, FetchBuffer records) {
    this.session = session;
    this.records = records;
  }

  /** As {@link RecordSource#refill}. */
  abstract boolean refill(int waitMs);

  /** Commits what is due, and leaves the group unless the member is static. Logs the errors of its calls. */
  abstract void leave();
}
