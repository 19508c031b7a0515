package flotilla

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"flotilla.internal/flotilla/flotillav1"
)

const (
	leaveTimeout = 10 * time.Second
	pollWaitMax  = 5 * time.Second
	// The first Poll asks for few records, because it is not known yet how long they take.
	firstPollRecords = 100
)

// member is the source of a Consumer. It gets records in one of two ways:
//
//   - By Poll, in this file. The coordinator fetches, and counts lost deliveries, but does not name partitions.
//   - Self-fetching, in assignment.go: JoinGroup, Fetch and CommitOffsets. A member that has switched never goes back.
//
// The records of Poll pass through the coordinator, so a member with a rack is self-fetching, unless it is transactional.
type member struct {
	client       *Client
	poller       *poller
	group        string
	topics       []string
	options      ConsumerOptions // with defaults
	selfFetching bool
	lastWarning  string

	*session // nil: not in the group
	buffer   recordBuffer
	// The last session ended with returned records that were not committed.
	leftUncommitted bool

	// Poll.
	pollRecords   int // to ask for
	fixedBatches  bool
	receiveBytes  int32
	transactional bool // only TransactionService.Commit commits offsets

	// Self-fetching.
	partitions  map[TopicPartition]*assigned
	fetchCursor int // the partition that the next fetch names first
}

// One membership, from joining to leaving, under one member id.
type session struct {
	id             string
	stopHeartbeats context.CancelFunc
	leaving        bool

	// Shared with the heartbeat goroutine.
	responses atomic.Int64 // to Poll and JoinGroup
	expiredAt atomic.Int64 // the value of `responses` when the session was found expired
	busySince atomic.Int64 // when records were last asked for, in Unix nanoseconds; 0 during a fetch

	// Poll.
	polled      []Record // the last response
	processed   int      // of these
	token       []byte   // of the last response
	done        []byte   // of the last response that was processed
	polledAt    time.Time
	byRecord    bool // the last records went to a record loop, not into a batch
	interrupted bool // the last Poll has no response, but the coordinator may have sent one

	// Self-fetching.
	joinedAt    time.Time   // zero: JoinGroup is due
	unprocessed []*assigned // the partitions of the last returned records
	lost        []TopicPartition
	fenced      *Error // for the next Commit: returned records can no longer be committed
}

func newMember(client *Client, group string, topics []string, options ConsumerOptions) *member {
	m := &member{client: client, group: group, topics: topics, selfFetching: options.needsAssignment() || client.nodes.rack != "",
		pollRecords: firstPollRecords, fixedBatches: options.MaxRecords != 0}
	options.MaxRecords = cmp.Or(options.MaxRecords, defaultMaxRecords)
	options.Session = cmp.Or(options.Session, defaultSession)
	options.HandlingMax = cmp.Or(options.HandlingMax, defaultHandlingMax)
	if options.FromLatest && options.Start.position == nil {
		options.Start = Latest()
	}
	m.options = options
	return m
}

func (m *member) take(ctx context.Context, limit int, deadline time.Time) ([]Record, error) {
	if m.options.MaxRecords < 0 {
		return nil, newError(flotillav1.ErrorReason_ERROR_REASON_INVALID_ARGUMENT, "ConsumerOptions.MaxRecords must not be negative")
	}
	m.beginSession()
	s := m.session
	s.busySince.Store(0)
	defer func() { s.busySince.Store(time.Now().UnixNano()) }()
	if m.selfFetching {
		return m.takeFetched(ctx, cmp.Or(limit, m.options.MaxRecords), deadline)
	}
	if m.expired() { // the records are with another member by now
		m.buffer, m.polled, m.processed = nil, nil, 0
	}
	if len(m.buffer) == 0 {
		// OnNotice may have called the consumer, and it may have been stopped meanwhile.
		if err := m.poll(ctx, limit == 0, deadline); err != nil || m.session != s || m.selfFetching || m.poller.isStopped() {
			return nil, err
		}
	}
	m.byRecord = limit == 1
	return m.buffer.take(cmp.Or(limit, len(m.buffer))), nil
}

func (m *member) markProcessed() {
	switch {
	case m.session == nil:
	case m.selfFetching:
		for _, p := range m.unprocessed {
			p.processed = p.returned
		}
		m.unprocessed = m.unprocessed[:0]
	case len(m.polled) > 0:
		if m.processed = m.returned(); len(m.buffer) == 0 {
			m.done = m.token
		}
	}
}

// Runs application code without the poller's lock, so that it can call the consumer. Afterwards anything may have changed.
func (m *member) unlocked(call func()) {
	if s := m.session; s != nil {
		defer s.busySince.Store(s.busySince.Swap(time.Now().UnixNano()))
	}
	m.poller.mu.Unlock()
	defer m.poller.mu.Lock()
	call()
}

// --- The session

func (m *member) beginSession() {
	if m.session != nil {
		return
	}
	ctx, stop := context.WithCancel(m.client.nodes.ctx)
	m.session = &session{id: rand.Text(), stopHeartbeats: stop}
	m.expiredAt.Store(-1)
	m.busySince.Store(time.Now().UnixNano())
	m.partitions = map[TopicPartition]*assigned{}
	go m.sendHeartbeats(ctx, m.session)
}

func (s *session) expired() bool { return s.expiredAt.Load() == s.responses.Load() }

// Heartbeats go on during a fetch too: on a slow link one response can take longer than the session timeout.
func (m *member) sendHeartbeats(ctx context.Context, s *session) {
	interval := max(m.options.Session/3, time.Second)
	for due := time.Now().Add(interval); sleep(ctx, time.Until(due)); {
		due = time.Now().Add(interval)
		responses := s.responses.Load()
		if since := s.busySince.Load(); since != 0 && time.Since(time.Unix(0, since)) > m.options.HandlingMax {
			s.expiredAt.Store(responses) // the session times out by itself
			continue
		}
		call, cancel := context.WithDeadline(ctx, due)
		_, err := m.client.Groups.Heartbeat(call, &flotillav1.HeartbeatRequest{Group: m.group, Member: s.id})
		cancel()
		switch ReasonOf(err) {
		case flotillav1.ErrorReason_ERROR_REASON_CONSUMER_GROUP_NOT_FOUND, flotillav1.ErrorReason_ERROR_REASON_MEMBER_REPLACED:
			s.expiredAt.Store(responses)
		}
	}
}

// Commits what was processed and leaves the group. A static member only commits.
func (m *member) release() error {
	s := m.session
	if s == nil || s.leaving {
		return nil
	}
	s.leaving = true
	defer func(selfFetching bool) { // finishPolling may switch, only to commit
		s.stopHeartbeats()
		m.leftUncommitted = m.returned() > m.processed || len(m.partitionsWhere((*assigned).uncommitted)) > 0
		m.session, m.buffer, m.partitions, m.selfFetching = nil, nil, nil, selfFetching
	}(m.selfFetching)
	if !m.client.nodes.reached.Load() {
		return nil
	}
	revokeErr := m.revokeAll()
	ctx, cancel := context.WithTimeout(context.Background(), leaveTimeout)
	defer cancel()
	var commitErr error
	if m.selfFetching {
		commitErr = m.autoCommit(ctx)
	} else {
		commitErr = m.finishPolling(ctx)
	}
	if ReasonOf(commitErr) == flotillav1.ErrorReason_ERROR_REASON_MEMBER_REPLACED {
		commitErr = nil // the successor has the partitions
	}
	if m.options.Instance != "" {
		return errors.Join(revokeErr, commitErr)
	}
	_, leaveErr := m.client.Groups.LeaveGroup(ctx, &flotillav1.LeaveGroupRequest{Group: m.group, Member: s.id, Done: s.done})
	return errors.Join(revokeErr, cmp.Or(commitErr, leaveErr))
}

// --- Poll

// How many records of the last response were returned.
func (m *member) returned() int { return len(m.polled) - len(m.buffer) }

func (m *member) pollRequest(wait time.Duration) *flotillav1.PollRequest {
	return &flotillav1.PollRequest{
		Group:           m.group,
		Topics:          m.topics,
		Member:          m.id,
		Instance:        m.options.Instance,
		Done:            m.done,
		MaxWaitMs:       milliseconds(wait),
		MaxRecords:      int32(m.pollRecords),
		Start:           m.options.Start.position,
		SessionMs:       *milliseconds(m.options.Session),
		ReceiveBytesMax: m.receiveBytes,
		Transactional:   m.transactional,
		Rack:            string(m.client.nodes.rack),
	}
}

// Asks for as many records as are processed in about half a second, unless the application has chosen a batch size.
func (m *member) adaptPollRecords(batches bool) {
	switch took := time.Since(m.polledAt); {
	case batches && m.fixedBatches:
		m.pollRecords = m.options.MaxRecords
	case len(m.polled) == m.pollRecords && took < 250*time.Millisecond:
		m.pollRecords *= 2
	case len(m.polled) > 0 && took > time.Second:
		m.pollRecords = max(1, m.pollRecords/2)
	}
	m.pollRecords = min(m.pollRecords, m.options.MaxRecords)
}

func (m *member) poll(ctx context.Context, batches bool, deadline time.Time) error {
	m.adaptPollRecords(batches)
	m.polled, m.processed = nil, 0
	wait := pollWaitMax
	if m.responses.Load() == 0 {
		wait = fetchWaitMax // learn early that there are no partitions
	}
	wait = waitBefore(deadline, wait)
	watch := m.poller.waits.watchCall(wait)
	response, err := m.client.Groups.Poll(ctx, m.pollRequest(wait), callPolicy{once: true})
	watch.Stop()
	if err != nil {
		m.interrupted = m.interrupted || errorFrom(err, nil).transient() || ctx.Err() != nil
		return err
	}
	m.responses.Add(1)
	m.polled = make([]Record, len(response.Records))
	for i, record := range response.Records {
		m.polled[i] = fromPolled(record)
	}
	m.buffer, m.token, m.polledAt, m.interrupted = m.polled, response.Token, time.Now(), false
	if len(m.polled) == 0 {
		m.done = m.token
	}
	m.handleNotices(response.Notices)
	return nil
}

// Prepares LeaveGroup, which commits only whole responses, and counts an uncommitted one as a lost delivery.
func (m *member) finishPolling(ctx context.Context) error {
	unprocessed := m.processed < len(m.polled) && !m.expired()
	if unprocessed && m.processed > 0 && m.switchToSelfFetching(ctx) == nil { // fails below feature level 3
		return m.autoCommit(ctx)
	}
	if unprocessed && m.processed == 0 && m.returned() == 1 && m.byRecord && m.holdOnly(ctx, m.polled[0]) {
		return nil
	}
	static := m.options.Instance != ""
	if !unprocessed && !m.interrupted && !(static && m.responses.Load() > 0) {
		return nil
	}
	if err := m.pollPaused(ctx); static {
		return err
	}
	return nil // LeaveGroup commits too
}

// A record at which loops are left again and again counts as a lost delivery, so that a handler can skip it. Repeating
// the last Poll for one record keeps the rest of the response out of that count.
func (m *member) holdOnly(ctx context.Context, record Record) bool {
	request := m.pollRequest(0)
	request.MaxRecords = 1
	response, err := m.client.Groups.Poll(ctx, request)
	if err != nil || len(response.Records) != 1 {
		return false
	}
	held := fromPolled(response.Records[0])
	return held.TopicPartition() == record.TopicPartition() && held.Offset == record.Offset
}

// Commits `done`, and gives back the records that no handler has seen.
func (m *member) pollPaused(ctx context.Context) error {
	request := m.pollRequest(0)
	request.Paused = true
	response, err := m.client.Groups.Poll(ctx, request)
	if err == nil && len(response.Records) == 0 { // an older broker ignores Paused
		m.done, m.interrupted = response.Token, false
	}
	return err
}

// --- Notices

// Also notes whether the member is waiting for partitions.
func (m *member) handleNotices(notices []*flotillav1.PollNotice) {
	waiting := ""
	if m.selfFetching && len(m.partitions) == 0 {
		waiting = "a rebalance is in progress"
	}
	for _, notice := range notices {
		topicMissing := waiting != "" && notice.Kind == flotillav1.PollNoticeKind_POLL_NOTICE_KIND_TOPIC_MISSING
		if topicMissing || notice.Kind == flotillav1.PollNoticeKind_POLL_NOTICE_KIND_NOTHING_ASSIGNED {
			waiting = notice.Message
		}
	}
	if waiting != "" {
		m.poller.waits.begin(waitingForPartitions, waiting)
	} else {
		m.poller.waits.endIf(waitingForPartitions)
	}
	for _, notice := range notices {
		m.notify(notice)
	}
}

func (m *member) notify(notice *flotillav1.PollNotice) {
	switch {
	case notice.Kind == flotillav1.PollNoticeKind_POLL_NOTICE_KIND_NOT_RECEIVABLE && m.receiveBytes == 0:
		m.receiveBytes = receiveBytesMax // a large record: ask for more from now on
	case m.options.OnNotice != nil:
		m.unlocked(func() { m.options.OnNotice(notice) })
	case notice.Kind != flotillav1.PollNoticeKind_POLL_NOTICE_KIND_NOTHING_ASSIGNED && notice.Message != m.lastWarning:
		m.lastWarning = notice.Message
		slog.Warn("flotilla: "+notice.Message, "group", m.group)
	}
}
