// Package flotilla writes to and reads from a Flotilla cluster.
//
//	client, err := flotilla.Connect("a:9650,b:9650", nil)
//	defer client.Close() // flushes the producers; a program that ends without it loses their last records
//
//	err = client.Deliver(ctx, "orders", flotilla.NewRecord("customer-7", "two apples"))
//	err = client.Consume(ctx, "billing", "orders", func(ctx context.Context, record flotilla.Record) error {
//		...
//	})
//
// [Producer] and [Consumer] have the options, batches, manual commit and rebalance callbacks. [Reader] reads without a
// group, [CompactedTopic] reads and writes by key, and [Lock] is for locks and elections. [Client.Process] processes
// records exactly once, and [Client.Transact] is an atomic write. Warnings go to log/slog.
//
// Everything else that a cluster can do is in Client.Admin, Client.Cluster and Client.Groups, the generated stubs of
// package flotillav1.
package flotilla

//go:generate ./generate.sh
