import Bytes
import Compression
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform

/// A produce request encoded once, of which each send changes only a few header fields.
///
/// The records never change but for a marker at the start of the first value, so the CRC is spliced
/// from that of the header and the marker: the cost of a request does not depend on its size.
///
///     frame: length i32 | api key i16 | version i16 | correlation id i32 | … | partition i32
///            | length of the batch | batch | …
///     value: "chronikb" | moment of departure, monotonic nanoseconds i64 | noise
///
/// A compressed batch is compressed once, and so has no moment of departure, unless each request is
/// to be compressed anew. Its values differ and are half noise, so they shrink to about half.
///
/// One owner at a time: a request must be written before the next is prepared.
struct ProduceTemplate: @unchecked Sendable {
    // Unchecked: patched and read by the one producer that made it.
    static let magic = Array("chronikb".utf8)
    static let markerBytes = magic.count + 8
    private static let correlationOffset = 8

    let rope: ByteRope
    private let frame: ByteSlice
    private let partitionOffset: Int
    private let batchOffset: Int
    /// The offset of the send time, if the values are large enough to hold one.
    private let markerOffset: Int?
    /// The end of the variable bytes that the CRC covers.
    private let variableEnd: Int
    private let splice: ChecksumSplice
    private let envelope: Envelope
    /// Compresses each request's batch, which the frame then holds uncompressed.
    private let compressor: Compressor?
    /// The length of a batch as it is sent; approximate if each is compressed anew.
    let batchBytes: Int

    private struct Envelope {
        let topic: String
        let acks: Int16
        let version: Int16
    }

    /// The fields that differ from one request to the next.
    struct Variables {
        var correlationID: Int32
        var partition: Int32
        var wallMilliseconds: Int64
        var departure: Int64
        var producerID: Int64 = -1
        var producerEpoch: Int16 = -1
        var baseSequence: Int32 = -1

        /// Writes the timestamps and the producer into the header of the batch at `offset`.
        func patch(_ bytes: ByteSlice, at offset: Int) {
            bytes.patchBigEndian(wallMilliseconds, at: offset + 27)
            bytes.patchBigEndian(wallMilliseconds, at: offset + 35)
            bytes.patchBigEndian(producerID, at: offset + 43)
            bytes.patchBigEndian(producerEpoch, at: offset + 51)
            bytes.patchBigEndian(baseSequence, at: offset + 53)
        }
    }

    init(
        topic: String,
        acks: Int16,
        version: Int16,
        records: Int,
        recordBytes: Int,
        seed: UInt64,
        codec: Codec = .none,
        compressesEachRequest: Bool = false
    ) throws(ClientError) {
        precondition(records > 0, "a request of \(records) records")
        let isCompressed = codec != .none
        let plain = Self.batch(records, of: recordBytes, seed: seed, compressible: isCompressed)
        let sent = isCompressed ? Self.compress(plain, with: Compressor(codec)) : plain
        let batch = compressesEachRequest ? plain : sent
        compressor = isCompressed && compressesEachRequest ? Compressor(codec) : nil
        batchBytes = sent.count
        envelope = Envelope(topic: topic, acks: acks, version: version)
        frame = try Self.frame(batch, in: envelope, partition: 0, correlationID: 0)
        rope = ByteRope(frame)

        let flexible = ProduceRequest.isFlexible(version: version)
        // Three sections of tagged fields, all empty, follow the records of a flexible version.
        batchOffset = frame.count - batch.count - (flexible ? 3 : 0)
        let lengthBytes = flexible ? Self.varintBytes(batch.count + 1) : 4
        partitionOffset = batchOffset - lengthBytes - 4
        precondition(frame[batchOffset..<batchOffset + batch.count] == batch, "a misplaced batch")

        let firstRecord = batchOffset + RecordBatch.headerBytes
        if recordBytes >= Self.markerBytes, !isCompressed || compressesEachRequest {
            let value = Self.valueOffset(in: frame, at: firstRecord)
            markerOffset = value + Self.magic.count
            variableEnd = value + Self.markerBytes
        } else {
            markerOffset = nil
            variableEnd = firstRecord
        }
        let fixed = frame[variableEnd..<batchOffset + batch.count]
        splice = ChecksumSplice(
            endChecksum: fixed.withUnsafeBytes { CRC32C.checksum($0) },
            count: fixed.count
        )
    }

    /// The request to write next.
    func request(_ variables: Variables) throws(ClientError) -> ByteRope {
        prepare(variables)
        guard let compressor else { return rope }
        return ByteRope(
            try Self.frame(
                Self.compress(batch, with: compressor),
                in: envelope,
                partition: variables.partition,
                correlationID: variables.correlationID
            )
        )
    }

    /// Patches the variables into the frame; bytes already written to a socket are not affected.
    func prepare(_ variables: Variables) {
        frame.patchBigEndian(variables.correlationID, at: Self.correlationOffset)
        frame.patchBigEndian(variables.partition, at: partitionOffset)
        variables.patch(frame, at: batchOffset)
        if let markerOffset { frame.patchBigEndian(variables.departure, at: markerOffset) }
        let variable = frame[batchOffset + 21..<variableEnd]
        let checksum = variable.withUnsafeBytes { CRC32C.checksum($0) }
        frame.patchBigEndian(splice.checksum(ofBeginning: checksum), at: batchOffset + 17)
    }

    /// The batch as it stands in the frame.
    var batch: ByteSlice {
        let length: Int32 = frame.loadBigEndian(at: batchOffset + 8)
        return frame[batchOffset..<batchOffset + RecordBatch.lengthPrefixBytes + Int(length)]
    }

    /// The batch's send time, if this program made it.
    static func departure(of batch: RecordBatch) -> Int64? {
        guard batch.codec == 0, batch.bytes.count >= RecordBatch.headerBytes + 6 + markerBytes
        else {
            return nil
        }
        let value = valueOffset(in: batch.bytes, at: RecordBatch.headerBytes)
        guard value + markerBytes <= batch.bytes.count else { return nil }
        for (index, byte) in magic.enumerated() where batch.bytes[value + index] != byte {
            return nil
        }
        return batch.bytes.loadBigEndian(at: value + magic.count)
    }

    /// Length of the first record's value, if the record has no key.
    static func firstValueBytes(of batch: RecordBatch) -> Int? {
        var reader = ByteReader(batch.bytes.dropFirst(RecordBatch.headerBytes))
        do {
            _ = try reader.readVarint()
            _ = try reader.readInt8()
            _ = try reader.readVarlong()
            _ = try reader.readVarint()
            guard try reader.readVarint() < 0 else { return nil }
            return max(0, Int(try reader.readVarint()))
        } catch {
            return nil
        }
    }

    /// Where the value of a record without a key begins: after its length, three single bytes
    /// (attributes and two deltas of 0), the key's length in one, and the value's length.
    static func valueOffset(in bytes: ByteSlice, at record: Int) -> Int {
        var offset = record
        let skipVarint = {
            while offset < bytes.count && bytes[offset] & 0x80 != 0 { offset += 1 }
            offset += 1
        }
        skipVarint()
        offset += 4
        skipVarint()
        return offset
    }

    private static func varintBytes(_ value: Int) -> Int {
        max(1, (Int.bitWidth - value.leadingZeroBitCount + 6) / 7)
    }

    static func batch(
        _ records: Int,
        of recordBytes: Int,
        seed: UInt64,
        compressible: Bool
    ) -> ByteSlice {
        var generator = SeededGenerator(seed: seed)
        var value = [UInt8](repeating: 0, count: recordBytes)
        var builder = RecordBatchBuilder(baseTimestamp: 0)
        for record in 0..<records {
            if record == 0 || compressible {
                for index in 0..<(compressible ? recordBytes / 2 : recordBytes) {
                    value[index] = UInt8(truncatingIfNeeded: generator.next())
                }
                if recordBytes >= markerBytes {
                    value.replaceSubrange(0..<magic.count, with: magic)
                }
            }
            builder.append(key: nil, value: ByteSlice(value))
        }
        return builder.finish().bytes
    }

    private static func compress(_ batch: ByteSlice, with compressor: Compressor) -> ByteSlice {
        let payload = batch.dropFirst(RecordBatch.headerBytes).withUnsafeBytes(compressor.compress)
        return RecordBatch(committed: batch)
            .replacingPayload(with: payload, codec: compressor.codec).bytes
    }

    private static func frame(
        _ batch: ByteSlice,
        in envelope: Envelope,
        partition index: Int32,
        correlationID: Int32
    ) throws(ClientError) -> ByteSlice {
        var partition = ProduceRequest.PartitionProduceData()
        partition.index = index
        partition.records = ByteRope(batch)
        var data = ProduceRequest.TopicProduceData()
        data.name = envelope.topic
        data.partitionData = [partition]
        var request = ProduceRequest()
        request.acks = envelope.acks
        request.timeoutMs = 30_000
        request.topicData = [data]
        let rope: ByteRope
        do {
            rope = try request.frame(
                version: envelope.version,
                correlationID: correlationID,
                clientID: ClientSettings.bench.clientID
            )
        } catch {
            throw .unsupported("no such produce request can be made: \(error)")
        }
        guard let frame = rope.joined() else { preconditionFailure("a request with a file in it") }
        return frame
    }
}
