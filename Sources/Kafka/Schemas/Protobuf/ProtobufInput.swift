import Bytes
import ProtobufWire

/// Finds the values of a message's fields in its encoding.
struct ProtobufInput {
    /// One value on the wire, or one element of a packed field; all zero for a field's default.
    struct Occurrence {
        var number: UInt32 = 0
        var bits: UInt64 = 0
        var bytes = ByteSlice()
    }

    /// A stack, so that the messages within a message need no memory of their own.
    var occurrences: [Occurrence] = []
    /// Unknown fields and those of another wire type, which every Protobuf reader skips.
    private(set) var omittedFields = 0

    /// Pushes a message's values, by number and then in the order of the payload.
    ///
    /// A message that occurs several times is the concatenation of its `parts`.
    mutating func read(
        _ message: ProtobufMessage,
        from parts: Range<Int>,
        _ budget: inout Budget
    ) throws(SchemaError) -> Range<Int> {
        let start = occurrences.count
        // Each oneof's last member, and the position before which its values are replaced.
        var chosen: [String: (number: UInt32, since: Int)] = [:]
        var (isSorted, previous) = (true, UInt32(0))
        for part in parts {
            var reader = ProtobufReader(occurrences[part].bytes, keepsGroups: true)
            while let next = try wire({ () throws(ProtobufError) in try reader.next() }) {
                try budget.spend()
                // A group's bytes are scanned again at each level.
                if case .group(let bytes) = next.value { try budget.spend(bytes.count / 16) }
                guard let field = message.fields[next.number], try push(next, of: field, &budget)
                else {
                    omittedFields += 1
                    continue
                }
                if let oneof = field.oneof, chosen[oneof]?.number != field.number {
                    isSorted = isSorted && chosen[oneof] == nil
                    chosen[oneof] = (field.number, occurrences.count - 1)
                }
                (isSorted, previous) = (isSorted && previous <= field.number, field.number)
            }
        }
        if !isSorted {
            let kept = (start..<occurrences.count).filter { position in
                let oneof = message.fields[occurrences[position].number]?.oneof
                return position >= oneof.flatMap { chosen[$0]?.since } ?? 0
            }
            let sorted = kept.map { occurrences[$0] }.sorted { $0.number < $1.number }
            occurrences.replaceSubrange(start..., with: sorted)
        }
        let found = start..<occurrences.count
        for field in message.required where values(of: field.number, in: found).isEmpty {
            throw .data("the required field \(field.name) is missing")
        }
        return found
    }

    /// The positions of one field among those that `read` returned.
    func values(of number: UInt32, in message: Range<Int>) -> Range<Int> {
        var (low, high) = (message.lowerBound, message.upperBound)
        while low < high {
            let middle = (low + high) / 2
            if occurrences[middle].number < number { low = middle + 1 } else { high = middle }
        }
        while high < message.upperBound, occurrences[high].number == number { high += 1 }
        return low..<high
    }

    /// False if the wire type is not the field's.
    private mutating func push(
        _ found: ProtobufField,
        of field: ProtobufMember,
        _ budget: inout Budget
    ) throws(SchemaError) -> Bool {
        switch (found.value, field.kind.wireType) {
        case (.varint(let bits), .varint), (.fixed64(let bits), .fixed64):
            occurrences.append(Occurrence(number: field.number, bits: bits))
        case (.fixed32(let bits), .fixed32):
            occurrences.append(Occurrence(number: field.number, bits: UInt64(bits)))
        case (.bytes(let bytes), .bytes), (.group(let bytes), .groupStart):
            occurrences.append(Occurrence(number: field.number, bytes: bytes))
        case (.bytes(let bytes), let type) where field.isRepeated && field.kind.isNumeric:
            var reader = ProtobufReader(bytes)
            while !reader.isAtEnd {
                try budget.spend()
                let bits = try wire { () throws(ProtobufError) -> UInt64 in
                    switch type {
                    case .fixed32: UInt64(try reader.littleEndian() as UInt32)
                    case .fixed64: try reader.littleEndian()
                    default: try reader.varint()
                    }
                }
                occurrences.append(Occurrence(number: field.number, bits: bits))
            }
        default: return false
        }
        return true
    }

    private func wire<T>(_ read: () throws(ProtobufError) -> T) throws(SchemaError) -> T {
        do {
            return try read()
        } catch {
            switch error {
            case .truncated: throw .data("the payload ends within a field")
            case .overlongVarint: throw .data("a varint has more than 64 bits")
            case .unmatchedGroup: throw .data("a group is not closed, or is nested too deeply")
            default: throw .data("a field has an invalid tag")
            }
        }
    }
}
