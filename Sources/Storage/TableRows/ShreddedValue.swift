import Parquet
import Schemas

/// One value, split into the entries of its leaf columns but not yet written to a file.
///
/// So a value that turns out to be malformed or too large leaves nothing in the file. The buffers
/// are reused from value to value.
struct ShreddedValue: ValueSink {
    /// A value for one column, or a null for each of several.
    private struct Entry {
        let firstLeaf: UInt16
        /// 0 for a value.
        let nulls: UInt16
        let definition: UInt8
        let repetition: UInt8
        let byteCount: UInt32
    }

    /// In `repetitions`, for a list or a map that has had no item yet.
    private static let noItem = UInt8.max

    private var nodes: [ShreddingPlan.Node] = []
    private var absentLeaves: [Range<Int>] = []
    private var entries: [Entry] = []
    private var values: [UInt8] = []
    /// By depth: the repetition level with which the current item begins in each of its columns.
    private var repetitions = [UInt8](repeating: 0, count: TableColumns.maxDepth + 1)
    private var keptBytes = 0

    /// The most that the entries add to a file's buffers.
    private(set) var byteCount = 0
    /// Whether a field that has no column was not null.
    private(set) var hasOmittedField = false

    /// Whether all entries were kept; beyond the limit they are only counted.
    var isComplete: Bool { byteCount <= keptBytes }

    var memoryBytes: Int { entries.capacity * MemoryLayout<Entry>.stride + values.capacity }

    /// Begins a value, of which entries up to a ``byteCount`` of `limit` are kept.
    mutating func reset(for plan: ShreddingPlan, limit: Int) {
        (nodes, absentLeaves, keptBytes) = (plan.nodes, plan.absentLeaves, limit)
        (byteCount, hasOmittedField) = (0, false)
        entries.removeAll(keepingCapacity: true)
        values.removeAll(keepingCapacity: true)
    }

    func write(to file: inout ParquetWriter) {
        values.withUnsafeBytes { values in
            var position = 0
            for entry in entries {
                let (first, end) = (Int(entry.firstLeaf), position + Int(entry.byteCount))
                for leaf in first..<first + Int(entry.nulls) {
                    file.appendNull(
                        to: leaf,
                        definition: entry.definition,
                        repetition: entry.repetition
                    )
                }
                guard entry.nulls == 0 else { continue }
                let value = UnsafeRawBufferPointer(rebasing: values[position..<end])
                file.append(value, to: first, repetition: entry.repetition)
                position = end
            }
        }
    }

    mutating func null(_ node: Int) {
        addNulls(nodes[node].leaves, definition: nodes[node].definition, depth: nodes[node].depth)
    }

    mutating func boolean(_ value: Bool, _ node: Int) { add(UInt8(value ? 1 : 0), node) }

    mutating func int(_ value: Int32, _ node: Int) {
        if case .int64 = nodes[node].type { add(Int64(value), node) } else { add(value, node) }
    }

    mutating func long(_ value: Int64, _ node: Int) { add(value, node) }

    mutating func float(_ value: Float, _ node: Int) {
        if case .double = nodes[node].type {
            double(Double(value), node)
        } else {
            add(value.bitPattern, node)
        }
    }

    mutating func double(_ value: Double, _ node: Int) { add(value.bitPattern, node) }

    mutating func decimal(_ value: Int128, _ node: Int) {
        switch nodes[node].type {
        case .int32: add(Int32(truncatingIfNeeded: value), node)
        case .fixed(let count):
            withUnsafeBytes(of: value.bigEndian) { bytes(.init(rebasing: $0.suffix(count)), node) }
        default: add(Int64(truncatingIfNeeded: value), node)
        }
    }

    mutating func bytes(_ value: UnsafeRawBufferPointer, _ node: Int) {
        let node = nodes[node]
        guard !node.leaves.isEmpty else { return hasOmittedField = true }
        byteCount += value.count + ParquetWriter.entryBytes
        guard isComplete else { return }
        let entry = Entry(
            firstLeaf: UInt16(node.leaves.lowerBound),
            nulls: 0,
            definition: 0,
            repetition: repetitions[Int(node.depth)],
            byteCount: UInt32(value.count)
        )
        entries.append(entry)
        values += value
    }

    mutating func begin(_ id: Int) {
        let node = nodes[id]
        if node.leaves.isEmpty, id != 0 { hasOmittedField = true }
        if node.isRepeated { repetitions[Int(node.depth) + 1] = Self.noItem }
        // The row itself has no definition level.
        let definition = id == 0 ? 0 : node.definition + 1
        for index in node.absent {
            addNulls(absentLeaves[index], definition: definition, depth: node.depth)
        }
    }

    mutating func item(_ position: Int, _ node: Int) {
        guard nodes[node].isRepeated else { return }
        let depth = nodes[node].depth
        repetitions[Int(depth) + 1] = position == 0 ? repetitions[Int(depth)] : depth + 1
    }

    mutating func end(_ node: Int) {
        let node = nodes[node]
        guard node.isRepeated, repetitions[Int(node.depth) + 1] == Self.noItem else { return }
        addNulls(node.leaves, definition: node.definition + 1, depth: node.depth)
    }

    private mutating func add(_ value: some FixedWidthInteger, _ node: Int) {
        withUnsafeBytes(of: value.littleEndian) { bytes($0, node) }
    }

    private mutating func addNulls(_ leaves: Range<Int>, definition: UInt8, depth: UInt8) {
        guard !leaves.isEmpty else { return }
        // The constant keeps an entry from taking more than twice what it counts for.
        byteCount += 4 + 2 * leaves.count
        guard isComplete else { return }
        let entry = Entry(
            firstLeaf: UInt16(leaves.lowerBound),
            nulls: UInt16(leaves.count),
            definition: definition,
            repetition: repetitions[Int(depth)],
            byteCount: 0
        )
        entries.append(entry)
    }
}
