import Bytes
import KafkaClient
import KafkaMessages
import KafkaProtocol
import KafkaWire
import Platform
import ShareDelivery

/// Asks Kafka's share coordinators what a group has settled beyond its start offsets.
///
/// ReadShareGroupState is a request between brokers: it needs ClusterAction, and has no generated type.
package struct KafkaShareStates: Sendable {
    /// By the source's topic ids.
    package typealias States = [SharePartitionID: Result<ShareProgress, ClientError>]

    private static let apiKey: Int16 = 84
    private static let shareKeyType: Int8 = 2
    private static let partitionsPerRequest = 1_000

    let client: ClusterClient

    /// `nil` if the source does not have the request, or the link's login may not send it.
    func read(
        _ group: String,
        _ partitions: [SharePartitionID]
    ) async throws(ClientError) -> States? {
        let offered = try await client.send(ApiVersionsRequest(), versions: 0...0).apiKeys
        guard offered.contains(where: { $0.apiKey == Self.apiKey && $0.minVersion == 0 }) else {
            return nil
        }
        var states = States()
        for batch in partitions.batches(of: Self.partitionsPerRequest) {
            guard let byNode = try await coordinators(of: group, batch) else { return nil }
            for (node, ids) in byNode.sorted(by: { $0.key < $1.key }) {
                states.merge(try await ask(node, group, ids)) { $1 }
            }
        }
        return states
    }

    private func coordinators(
        of group: String,
        _ partitions: [SharePartitionID]
    ) async throws(ClientError) -> [Int32: [SharePartitionID]]? {
        var request = FindCoordinatorRequest()
        request.keyType = Self.shareKeyType
        request.coordinatorKeys = partitions.map { "\(group):\($0.topicID):\($0.partition)" }
        let byKey = Dictionary(zip(request.coordinatorKeys, partitions)) { $1 }
        var byNode: [Int32: [SharePartitionID]] = [:]
        for entry in try await client.send(request, versions: 6...Int16.max).coordinators {
            guard entry.errorCode != ErrorCode.clusterAuthorizationFailed.rawValue else {
                return nil
            }
            try ClientError.check(entry.errorCode, "the source's share coordinator")
            if let id = byKey[entry.key] { byNode[entry.nodeId, default: []].append(id) }
        }
        return byNode
    }

    private func ask(
        _ node: Int32,
        _ group: String,
        _ partitions: [SharePartitionID]
    ) async throws(ClientError) -> States {
        let address = try await client.address(of: .broker(node))
        let connection = try await SocketConnection.connect(
            to: address,
            client.settings,
            on: client.loop
        )
        defer { connection.close() }
        var header = RequestHeader()
        (header.requestApiKey, header.requestApiVersion) = (Self.apiKey, 0)
        (header.correlationId, header.clientId) = (
            connection.nextCorrelationID(), client.settings.clientID
        )
        var writer = ByteWriter(capacity: 256)
        writer.write(Int32(0))
        do {
            try header.encode(into: &writer, version: 2)
            try Self.writeRequest(group, partitions, to: &writer)
        } catch {
            throw .unsupported("ReadShareGroupState cannot be sent to \(address): \(error)")
        }
        connection.setTimeout(client.settings.requestTimeout)
        try await connection.write(writer.finishLengthPrefixed())
        guard let frame = try await connection.receive() else { throw connection.closedError() }
        var reader = ByteReader(frame)
        do {
            _ = try ResponseHeader(from: &reader, version: 1)
            return try Self.readResponse(from: &reader)
        } catch {
            throw .malformedResponse("ReadShareGroupState: \(error)")
        }
    }

    /// Layout: the group; per topic its id; per partition its index i32 and a leader epoch i32.
    static func writeRequest(
        _ group: String,
        _ partitions: [SharePartitionID],
        to writer: inout ByteWriter
    ) throws(EncodingError) {
        try writer.writeString(group, flexible: true)
        let topics = Dictionary(grouping: partitions, by: \.topicID)
            .sorted { ($0.key.high, $0.key.low) < ($1.key.high, $1.key.low) }
        writer.writeCount(topics.count, flexible: true)
        for (topicID, ids) in topics {
            writer.write(topicID)
            writer.writeCount(ids.count, flexible: true)
            for id in ids {
                writer.write(id.partition)
                // Any other epoch would be stored, and could fence the partition's real leader.
                writer.write(Int32(-1))
                writer.writeTaggedFields([])
            }
            writer.writeTaggedFields([])
        }
        writer.writeTaggedFields([])
    }

    /// Layout: per topic its id; per partition its index i32, error i16, message, state epoch i32
    /// and start offset i64; per batch its first and last offset i64, state i8 and deliveries i16.
    package static func readResponse(from reader: inout ByteReader) throws(MalformedBytes) -> States
    {
        var states = States()
        for _ in 0..<(try count(&reader)) {
            let topicID = try reader.readUUID()
            for _ in 0..<(try count(&reader)) {
                let id = SharePartitionID(topicID: topicID, partition: try reader.read())
                let code = try reader.readInt16()
                _ = try reader.readString(flexible: true, nullable: true, field: "ErrorMessage")
                let (_, start) = (try reader.readInt32(), Offset(try reader.readInt64()))
                let updates = try readBatches(from: &reader)
                _ = try reader.readTaggedFields()
                guard code == 0 else {
                    states[id] = .failure(.errorCode(code, "the source's delivery state"))
                    continue
                }
                guard start < ShareProgress.offsetLimit else {
                    throw .invalidLength(start.rawValue)
                }
                var progress = ShareProgress(start: max(0, start))
                progress.apply(updates)
                if start >= 0 { states[id] = .success(progress) }
            }
            _ = try reader.readTaggedFields()
        }
        return states
    }

    private static func readBatches(
        from reader: inout ByteReader
    ) throws(MalformedBytes) -> [ShareUpdate] {
        var updates: [ShareUpdate] = []
        for _ in 0..<(try count(&reader)) {
            let (first, last) = (Offset(try reader.readInt64()), Offset(try reader.readInt64()))
            let (state, deliveries) = (try reader.readInt8(), max(0, try reader.readInt16()))
            _ = try reader.readTaggedFields()
            guard first >= updates.last?.offsets.upperBound ?? 0, first <= last,
                last < ShareProgress.offsetLimit - 1
            else { throw .invalidLength(first.rawValue) }
            // 2 is acknowledged and 4 archived; a record in any other state is delivered again.
            let outcome: ShareUpdate.Outcome =
                state == 2 || state == 4 ? .accepted : .released(deliveries: deliveries, due: 0)
            updates.append(ShareUpdate(first..<last + 1, outcome))
        }
        return updates
    }

    private static func count(_ reader: inout ByteReader) throws(MalformedBytes) -> Int {
        try reader.readCount(flexible: true, elementBytes: 1, nullable: false, field: "Results")
            ?? 0
    }
}
