import KafkaMessages
import KafkaProtocol
import Platform

/// A share session with one leader, for a fixed set of partitions.
///
/// It has a connection of its own, because the leader ends a session with its connection.
final class ShareSession {
    private typealias Accepted = [Int32: [ClosedRange<Int64>]]

    private static let accept: Int8 = 1
    private static let responseBytes: Int32 = 16 << 20

    let partitions: [Int32]
    private let member: ShareMembership
    private let connection: SocketConnection
    private let outcomes: ShareOutcomes
    private var epoch: Int32 = 0
    /// The acknowledgements to send with the next request.
    private var accepted: Accepted = [:]

    init(
        of member: ShareMembership,
        partitions: [Int32],
        on connection: SocketConnection,
        countingIn outcomes: ShareOutcomes
    ) {
        self.member = member
        self.partitions = partitions
        self.connection = connection
        self.outcomes = outcomes
    }

    var isReusable: Bool { connection.isReusable }

    /// A partition's ranges must ascend.
    func accept(_ offsets: ClosedRange<Int64>, of partition: Int32) {
        accepted[partition, default: []].append(offsets)
    }

    /// Sends what was accepted, and acquires more; an error closes the session.
    func fetch(
        _ limit: ShareConsumer.Limit,
        waitMilliseconds: Int32
    ) async throws(ClientError) -> [ShareFetchResponse.PartitionData] {
        let version = try connection.version(of: ShareFetchRequest.self)
        let sent = exchange(&accepted, with: [:])
        var request = ShareFetchRequest(
            group: member.group,
            member: member.id,
            topicID: member.topicID,
            partitions: partitions.filter { epoch == 0 || sent[$0] != nil },
            acknowledging: AcknowledgedOffsets(type: Self.accept, offsets: sent)
        )
        (request.shareSessionEpoch, request.maxWaitMs) = (epoch, waitMilliseconds)
        request.maxBytes = Self.responseBytes
        (request.maxRecords, request.batchSize) = (limit.records, limit.records)
        request.shareAcquireMode = limit.isStrict && version >= 2 ? 1 : 0
        do throws(ClientError) {
            let response = try await connection.call(request, version: version)
            let subject = "fetching in share group \(member.group)"
            try ClientError.check(response.errorCode, subject, message: response.errorMessage)
            epoch = epoch == .max ? 1 : epoch + 1
            let results = response.responses.flatMap(\.partitions)
            count(sent, results.map { ($0.partitionIndex, $0.acknowledgeErrorCode) })
            return results
        } catch {
            count(sent, failure: error)
            connection.close()
            throw error
        }
    }

    /// Sends what was accepted; the leader releases the other records.
    func close() async {
        defer { connection.close() }
        let sent = exchange(&accepted, with: [:])
        guard epoch > 0, connection.isOpen else {
            return count(sent, failure: connection.closedError())
        }
        var request = ShareAcknowledgeRequest(
            group: member.group,
            member: member.id,
            topicID: member.topicID,
            AcknowledgedOffsets(type: Self.accept, offsets: sent)
        )
        request.shareSessionEpoch = -1
        do throws(ClientError) {
            let response = try await connection.call(request)
            try ClientError.check(response.errorCode, "accepting", message: response.errorMessage)
            let results = response.responses.flatMap(\.partitions)
            count(sent, results.map { ($0.partitionIndex, $0.errorCode) })
        } catch {
            count(sent, failure: error)
        }
    }

    private func count(_ sent: Accepted, _ codes: [(partition: Int32, code: Int16)]) {
        var outstanding = sent
        for (partition, code) in codes {
            guard let ranges = outstanding.removeValue(forKey: partition) else { continue }
            outcomes.add(ranges, failure: code == 0 ? nil : .errorCode(code, "accepting"))
        }
        count(outstanding, failure: .malformedResponse("it lacks an acknowledged partition"))
    }

    private func count(_ sent: Accepted, failure: ClientError) {
        for ranges in sent.values { outcomes.add(ranges, failure: failure) }
    }
}

/// The outcomes of the offsets that a share consumer has accepted.
package final class ShareOutcomes {
    package private(set) var confirmed = 0
    /// The group may deliver these again.
    package private(set) var unconfirmed = 0
    package private(set) var lastFailure: ClientError?

    fileprivate func add(_ ranges: [ClosedRange<Int64>], failure: ClientError?) {
        let count = ranges.reduce(0) { $0 &+ Int($1.upperBound &- $1.lowerBound) &+ 1 }
        guard let failure else { return confirmed &+= count }
        unconfirmed &+= count
        lastFailure = failure
    }
}
