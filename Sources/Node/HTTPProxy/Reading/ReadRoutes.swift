import Admin
import ClusterMetadata
import KafkaClient
import KafkaProtocol
import Platform
import Security

/// Reads records without a consumer: from an offset, or as server-sent events.
struct ReadRoutes {
    private struct ListFrame: RecordRenderer.Frame {}

    private static let eventsWait: Milliseconds = 25_000

    let call: ProxyCall

    private func format() throws -> RecordFormat {
        guard let name = call.argument("format") else {
            return RecordFormat(mediaTypes: call.request.accept) ?? .binary
        }
        guard let format = RecordFormat(rawValue: name) else {
            throw ProxyError(.badRequest, "format must be one of \(RecordFormat.names)")
        }
        return format
    }

    func records() async throws -> AdminResponse {
        let partition = try call.partition(of: await call.topic(call.path.topic, for: .read))
        guard let offset = try call.integer("offset"), offset < .max else {
            throw ProxyError(.badRequest, "add offset, the first offset to read")
        }
        var reader = PartitionReader(
            try format(),
            from: [partition: offset],
            maxBytes: try call.integer("max_bytes", from: 1),
            for: call
        )
        var frame = ListFrame()
        let outcome = try await reader.read(
            within: ProxyCall.wait(call.integer("timeout").map(Milliseconds.init(_:)) ?? 1_000),
            in: &frame
        )
        if reader.renderer.count == 0 {
            if let failure = outcome.failure { throw failure }
            guard outcome.outOfRange.isEmpty else {
                throw ProxyError(
                    .offsetOutOfRange,
                    "\(partition) does not have the offset \(reader.positions[partition] ?? offset); see its /offsets"
                )
            }
        }
        return AdminResponse(
            status: 200,
            contentType: reader.renderer.format.mediaType,
            body: "[\(reader.renderer.text)]"
        )
    }

    /// Responds once there are records; the browser then connects again, with the last event's id.
    func events() async throws -> AdminResponse {
        do {
            return try await nextEvents()
        } catch  where ProxyError(error).code == .overQuota {
            // The port turns only this status into a response after which the browser goes on.
            throw ProxyError(.unavailable, ProxyError(error).message)
        }
    }

    private func nextEvents() async throws -> AdminResponse {
        let topic = try await call.topic(call.path.topic, for: .read)
        let (format, maxBytes) = (try format(), try call.integer("max_bytes", from: 1))
        var wait = ProxyCall.wait(
            try call.integer("timeout").map(Milliseconds.init(_:)) ?? Self.eventsWait
        )
        let header = call.request.lastEventID.flatMap { $0.isEmpty ? nil : $0 }
        let from = header ?? call.argument("from") ?? "latest"
        var cursor = try EventCursor(topic)
        var notices = ""
        switch from {
        case "earliest", "latest":
            cursor.move(
                to: try await call.offsets(
                    from == "latest" ? .latest : .earliest,
                    of: topic.allPartitions
                )
            )
            // Until the browser has an id, a broken connection would skip the records in between.
            wait = 0
        default:
            if try !cursor.resume(at: from) {
                cursor.move(to: try await call.offsets(.earliest, of: topic.allPartitions))
                notices += cursor.event(
                    "reset",
                    .object([
                        "message": .string("the topic was replaced, and is read from its start")
                    ])
                )
            }
        }
        var reader = PartitionReader(format, from: cursor.positions, maxBytes: maxBytes, for: call)
        let outcome = try await reader.read(within: notices.isEmpty ? wait : 0, in: &cursor)
        cursor.move(to: reader.positions)
        var text = notices + reader.renderer.text
        for (partition, start) in try await call.offsets(.earliest, of: outcome.outOfRange).sorted(
            by: { $0.key < $1.key })
        {
            let old = reader.positions[partition] ?? start
            // Beyond the end, the log has lost records, or is a restored one.
            let new =
                old < start
                ? start : try await call.offsets(.latest, of: [partition])[partition] ?? old
            cursor.move(to: [partition: new])
            text += cursor.event(
                "skipped",
                .object([
                    "partition": .integer(partition.partition), "from": .integer(old),
                    "to": .integer(new),
                ])
            )
        }
        if text.isEmpty, header != nil, let failure = outcome.failure { throw failure }
        return AdminResponse(
            status: 200,
            contentType: "text/event-stream",
            body: "retry: 50\n\(text)id: \(cursor.id)\n\n"
        )
    }
}
