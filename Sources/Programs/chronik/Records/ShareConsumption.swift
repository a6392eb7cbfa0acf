import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform

/// `chronik consume --share-group`: accepts each record once it is printed.
struct ShareConsumption {
    private static let recordsPerFetch = 500
    private static let wait = Nanoseconds.milliseconds(250)
    /// Without `--follow`, this many empty polls in a row, which take a second, end the command.
    private static let idlePolls = 4

    let context: CommandContext
    let follows: Bool
    var printer: RecordPrinter

    mutating func run(group: String, topic: String, in cluster: ClusterClient) async throws {
        var generator = context.platform.makeGenerator()
        let consumer = try await ShareConsumer(
            group: group,
            topic: topic,
            memberID: KafkaUUID(from: &generator),
            in: cluster
        )
        // Printed records must be accepted before the process ends.
        context.interrupt.handle()
        var failure: (any Error)?
        do {
            try await consume(consumer, assignedWithin: cluster.settings.retryTimeout)
        } catch {
            failure = error
        }
        await consumer.close()
        if let reason = consumer.outcomes.lastFailure {
            let unconfirmed = CommandError(
                "the acceptance of \(counted(consumer.outcomes.unconfirmed, "printed record")) "
                    + "was not confirmed (\(reason)), so the group may deliver them again",
                remedy: reason.code == .invalidRecordState
                    ? "read the output faster, or raise the group's share.record.lock.duration.ms"
                    : nil
            )
            guard failure != nil else { throw unconfirmed }
            context.output.report(unconfirmed)
        }
        if let failure { throw failure }
        if context.interrupt.isRequested { throw CommandError(nil, exitCode: .interrupted) }
    }

    private mutating func consume(
        _ consumer: ShareConsumer,
        assignedWithin timeout: Nanoseconds
    ) async throws {
        var (idle, unassigned) = (0, RetryWindow())
        while printer.left > 0, follows || idle < Self.idlePolls, !context.interrupt.isRequested {
            // The limit is strict, since a record that is acquired and not printed loses one of its
            // deliveries.
            let limit = ShareConsumer.Limit(
                records: Int32(min(printer.left, Self.recordsPerFetch)),
                isStrict: true
            )
            let deliveries = try await consumer.poll(limit, wait: Self.wait)
            for delivery in deliveries { try await print(delivery) }
            if try await consumer.isAssigned() {
                (idle, unassigned) = (deliveries.isEmpty ? idle + 1 : 0, RetryWindow())
            } else if !follows,
                !unassigned.allowsRetry(
                    at: context.loop.clock.monotonic,
                    timeout: timeout
                )
            {
                throw CommandError(
                    "the share group has assigned no partition",
                    remedy: "see `chronik group describe`; --retry-timeout sets how long to wait"
                )
            }
        }
    }

    private mutating func print(_ delivery: ShareConsumer.Delivery) async throws {
        var fetched = FetchedRecords(delivery.batches, of: delivery.partition, in: 0..<Int64.max)
        var end: Int64 = 0
        defer { delivery.accept(below: end) }
        while let batch = try fetched.next() {
            let records = batch.filter { delivery.isAcquired($0.offset.rawValue) }
            let printed = try await printer.print(records, of: delivery.partition)
            guard printed == records.count else { return end = records[printed].offset.rawValue }
            end = fetched.position
        }
    }
}
