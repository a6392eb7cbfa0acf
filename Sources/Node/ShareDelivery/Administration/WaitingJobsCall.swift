import Bytes
import KafkaProtocol
import NodeCore
import Partitions
import Platform
import RaftRuntime

/// Lists a share group's first waiting jobs in a partition that this node leads.
package struct WaitingJobsCall: NodeCallHandler {
    /// Layout: group as u32 length and bytes, the partition's Raft group u64, limit u16.
    package struct Request: Sendable, Equatable {
        let group: String
        let groupID: UInt64
        let limit: Int

        package init(group: String, groupID: UInt64, limit: Int) {
            self.group = group
            self.groupID = groupID
            self.limit = min(limit, maxJobs)
        }

        package func encoded() -> ByteSlice {
            var out = ByteWriter(capacity: 64)
            out.write(group: group)
            out.write(groupID)
            out.write(UInt16(limit))
            return out.finishContiguous()
        }

        package init(decoding slice: ByteSlice) throws(MalformedBytes) {
            var reader = ByteReader(slice)
            self.init(
                group: try reader.readGroup(),
                groupID: try reader.read(),
                limit: Int(try reader.read(UInt16.self))
            )
            guard reader.remaining == 0 else { throw .trailingBytes(reader.remaining) }
        }
    }

    /// Layout: error i16, then to the end per job its offset i64, due time i64, deliveries i16 and
    /// reason u8.
    package struct Response: Sendable, Equatable {
        package let error: ErrorCode
        package private(set) var jobs: [WaitingJob] = []

        package init(_ error: ErrorCode, jobs: [WaitingJob] = []) {
            self.error = error
            self.jobs = jobs
        }

        package func encoded() -> ByteSlice {
            var out = ByteWriter(capacity: 2 + 19 * jobs.count)
            out.write(error.rawValue)
            for job in jobs {
                out.write(job.offset)
                out.write(job.due ?? -1)
                out.write(job.deliveries)
                out.write(job.reason.rawValue)
            }
            return out.finishContiguous()
        }

        package init(decoding slice: ByteSlice) throws(MalformedBytes) {
            var reader = ByteReader(slice)
            error = try ErrorCode(from: &reader)
            while reader.remaining > 0 {
                guard jobs.count < maxJobs else { throw .trailingBytes(reader.remaining) }
                let (offset, due) = (try reader.readInt64(), try reader.readInt64())
                let (deliveries, kind) = (try reader.read(Int16.self), try reader.read(UInt8.self))
                guard let reason = WaitingJob.Reason(rawValue: kind) else {
                    throw .unsupportedVersion(Int16(kind))
                }
                jobs.append(
                    WaitingJob(
                        offset: offset,
                        due: due < 0 ? nil : due,
                        deliveries: deliveries,
                        reason: reason
                    )
                )
            }
        }
    }

    package static let operations: [NodeOperation] = [.waitingJobs]
    package static let maxJobs = 500

    let shards: [ShareShard]

    package func serve(_ call: NodeCall) async -> ByteSlice? {
        guard let request = try? Request(decoding: call.payload) else { return nil }
        return await respond(to: request).encoded()
    }

    package func respond(to request: Request) async -> Response {
        await Self.list(request, on: shards[Placement.loop(of: request.groupID, of: shards.count)])
    }

    /// It starts no delivery: a group whose jobs can wait is in use on its leader anyway.
    private static func list(_ request: Request, on shard: isolated ShareShard) async -> Response {
        guard let led = try? shard.partition(ofGroup: request.groupID),
            await led.partition.confirmsLead()
        else { return Response(.notLeaderOrFollower) }
        return Response(
            .none,
            jobs: await led[request.group]?.waitingJobs(limit: request.limit) ?? []
        )
    }
}
