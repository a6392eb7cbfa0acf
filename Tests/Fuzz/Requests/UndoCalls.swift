import Bytes
import ClusterMetadata
import FuzzDriver
import KafkaProtocol
import Platform

@testable import ControlPlane
@testable import Partitions
@testable import Undo

/// The node calls and metadata of undo and of the clock: what is accepted survives a round trip.
enum UndoCalls {
    /// The first byte of an input for this target.
    static let kind: UInt8 = 86

    static func check(_ payload: ByteSlice) {
        roundTrip(payload, PositionRequest.init(decoding:)) { $0.encoded() }
        roundTrip(payload, read(PositionResponse.init(from:))) { written($0.write) }
        roundTrip(
            payload,
            PositionResponse.rewindLayout.decode,
            PositionResponse.rewindLayout.encode
        )
        roundTrip(payload, read(KeptPartition.init(from:))) { written($0.write) }
        roundTrip(payload, KeptPartition.level5Layout.decode, KeptPartition.level5Layout.encode)
        roundTrip(payload, CopyCall.init(decoding:)) { $0.encoded() }
        roundTrip(payload, CopyReport.init(decoding:)) { $0.encoded() }
        roundTrip(payload, EraseRequest.init(decoding:)) { $0.encoded() }
        roundTrip(payload, CapacitySurvey.Request.init(decoding:)) { $0.encoded() }
        roundTrip(payload, CapacitySurvey.Capacity.init(decoding:)) { $0.encoded() }
        roundTrip(payload, Remarks.init(decoding:)) { $0.encoded() }
        roundTrip(payload, ReplicaStart.init(decoding:)) { $0.encoded() }
        roundTrip(payload, ClockReading.init(decoding:)) { $0.encoded() }
        roundTrip(payload, MetadataCommand.init(decoding:)) { $0.encoded() }
        roundTrip(payload, MetadataRecord.init(decoding:)) { $0.encoded() }
    }

    private static func roundTrip<Value>(
        _ payload: ByteSlice,
        _ decode: (ByteSlice) throws -> Value,
        _ encode: (Value) -> ByteSlice
    ) {
        guard let value = try? decode(payload) else { return }
        let bytes = encode(value)
        require((try? decode(bytes)).map(encode) == bytes, "\(value) decodes otherwise")
    }

    private static func read<Value>(
        _ decode: @escaping (inout ByteReader) throws -> Value
    ) -> (ByteSlice) throws -> Value {
        { bytes in
            var reader = ByteReader(bytes)
            return try decode(&reader)
        }
    }

    private static func written(_ write: (inout ByteWriter) -> Void) -> ByteSlice {
        var writer = ByteWriter()
        write(&writer)
        return writer.finishContiguous()
    }

    static var seeds: [FuzzProgram.Seed] {
        let producer = ProducerIdentity(id: 7, epoch: 1)
        let marker = DeferredMarker(
            TransactionMarker(producer: producer, outcome: .commit, coordinatorEpoch: 2),
            bumpsEpoch: true,
            partitions: [0, 1]
        )
        let partition = KeptPartition(
            offsets: 0..<9,
            bytes: 900,
            hidden: [.init(act: 1, offsets: 0..<4)]
        )
        let positions = PositionResponse(
            partition: 3,
            acts: [
                GroupAct(
                    id: "3-1",
                    group: "g",
                    kind: .resetOffsets,
                    principal: "User:a",
                    time: 5,
                    positions: 1
                )
            ],
            groups: ["g"]
        )
        let payloads: [(String, ByteSlice)] = [
            ("positions", PositionRequest.undo(group: "g", number: 1, principal: "a").encoded()),
            ("saved-positions", written(positions.write)),
            ("kept-partition", written(partition.write)),
            ("copy", CopyCall(step: .read, group: 4, offset: 5).encoded()),
            ("copy-report", CopyReport(start: 1, visibleStart: 2, end: 3).encoded()),
            ("erase", EraseRequest.disk(acts: [1, 2]).encoded()),
            ("remarks", Remarks("node 2 is down", for: [1, 2]).encoded()),
            ("defer-marker", MetadataCommand(.undo(.deferMarker(act: 1, marker))).encoded()),
            ("deferred-marker", MetadataRecord.undo(.deferredMarker(act: 1, marker)).encoded()),
        ]
        return payloads.map { ("call-undo-" + $0, [kind] + $1.array) }
    }
}
