import Bytes
import Glibc
import KafkaProtocol
import KafkaWire

/// The acknowledged content of one topic of the undo workload, whatever its current name.
struct UndoLedger {
    /// Every value begins with it, and has its own name up to a semicolon.
    static let mark = "undoable:"

    var id: KafkaUUID
    /// By partition and offset, the names of the values.
    private(set) var records: [[Int64: String]]
    /// The group's committed offsets by partition; `nil` where they are not checked.
    var positions: [Int64]?

    init(id: KafkaUUID, partitions: Int) {
        self.id = id
        records = Array(repeating: [:], count: partitions)
    }

    /// By partition, the offset after the last acknowledged record.
    var ends: [Int64] { records.map { ($0.keys.max() ?? -1) + 1 } }

    mutating func acknowledge(_ names: [String], in partition: Int, at base: Int64) {
        for (index, name) in names.enumerated() { records[partition][base + Int64(index)] = name }
    }

    /// The values below these offsets, which are by partition.
    func names(below starts: [Int64]) -> Set<String> {
        Set(zip(records, starts).flatMap { held, start in held.filter { $0.key < start }.values })
    }

    /// The first acknowledged offset from `start` on that `found` lacks.
    func firstMissing(in found: [Int64: String], of partition: Int, from start: Int64) -> Int64? {
        records[partition].keys.filter { $0 >= start && found[$0] == nil }.min()
    }

    /// The first offset with another record than was acknowledged there, or with one that no request
    /// of `unacknowledged` can have written.
    func firstWrong(
        in found: [Int64: String],
        of partition: Int,
        unacknowledged: Set<String>
    ) -> Int64? {
        found.filter { offset, name in
            records[partition][offset].map { $0 != name } ?? !unacknowledged.contains(name)
        }.keys.min()
    }

    static func value(named name: String) -> ByteSlice {
        ByteSlice(Array((mark + name + ";" + String(repeating: "x", count: 120)).utf8))
    }

    /// The names of the values that lie anywhere in these bytes.
    static func names(in bytes: [UInt8]) -> [String] {
        let mark = Array(mark.utf8)
        var names: [String] = []
        // Disks have megabytes, and the tests' build does not optimize a search in Swift.
        bytes.withUnsafeBytes { all in
            guard let base = all.baseAddress else { return }
            var position = 0
            while let hit = memchr(base + position, Int32(mark[0]), all.count - position) {
                position = UnsafeRawPointer(hit) - base + 1
                guard all.count - position >= mark.count, memcmp(hit, mark, mark.count) == 0 else {
                    continue
                }
                let rest = all[(position + mark.count - 1)...]
                let name = rest.prefix(40).prefix { $0 != UInt8(ascii: ";") }
                // Zstandard keeps the bytes that it could not match side by side, which can turn the
                // name 12596 into 6. No codec leaves a run of the filler.
                guard rest.dropFirst(name.count).starts(with: ";xxxxxxxx".utf8) else { continue }
                names.append(String(decoding: name, as: UTF8.self))
            }
        }
        return names
    }
}
