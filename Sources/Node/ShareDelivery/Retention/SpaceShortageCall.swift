import Bytes
import ClusterMetadata
import NodeCore
import Partitions
import Platform

/// A follower asks its leader to end the hold on jobs for which its disk lacks the space.
///
/// It is repeated at each check for as long as the shortage lasts, so a lost one does no harm.
///
///     call      Raft group u64, the offset below which the jobs are to go i64
///     response  nothing
struct SpaceShortageCall: NodeCallHandler {
    struct Request: Sendable, Equatable {
        let groupID: UInt64
        let before: Int64

        func encoded() -> ByteSlice {
            var out = ByteWriter(capacity: 16)
            out.write(groupID)
            out.write(before)
            return out.finishContiguous()
        }
    }

    static let operations = [NodeOperation.spaceShortage]
    /// How long the leader acts on one call.
    static let lifetime = Int64.seconds(5)

    /// By event loop.
    let shards: [QueueRetention]

    func serve(_ call: NodeCall) async -> ByteSlice? {
        guard let request = try? Request(decoding: call.payload) else { return nil }
        let retention = shards[Placement.loop(of: request.groupID, of: shards.count)]
        retention.loop.execute {
            retention.followerIsShort(of: request.groupID, before: request.before)
        }
        return ByteSlice()
    }

    /// Does nothing on the leader.
    static func send(for held: HeldJobs, _ context: ShareContext) {
        let environment = context.environment
        guard let leader = held.partition.knownLeader?.id, let calls = environment.calls(),
            environment.published.read({ $0.featureLevel >= .level4 })
        else { return }
        let request = Request(groupID: held.partition.groupID, before: held.shortBefore).encoded()
        Task(executorPreference: context.loop) {
            _ = try? await calls.call(leader, .spaceShortage, request, within: .seconds(1))
        }
    }
}

extension SpaceShortageCall.Request {
    init(decoding bytes: ByteSlice) throws(MalformedBytes) {
        var reader = ByteReader(bytes)
        groupID = try reader.read()
        before = try reader.readShareOffset()
        guard reader.remaining == 0 else { throw .trailingBytes(reader.remaining) }
    }
}
