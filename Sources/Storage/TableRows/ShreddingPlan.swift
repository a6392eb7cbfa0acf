import Parquet
import Schemas

/// Says for each node of a value's type which leaf columns it fills, and at which levels.
struct ShreddingPlan {
    struct Node {
        /// The leaf columns below the node; empty if the table has no column for it.
        var leaves = 0..<0
        /// The definition level of a null here.
        var definition: UInt8 = 0
        /// The lists and maps around the node.
        var depth: UInt8 = 0
        var isRepeated = false
        /// For a leaf.
        var type = PhysicalType.byteArray
        /// For a record: the ranges in `absentLeaves` with the columns of fields that it lacks.
        var absent = 0..<0
    }

    /// By the id of the node.
    private(set) var nodes: [Node] = []
    private(set) var absentLeaves: [Range<Int>] = []

    var memoryBytes: Int {
        nodes.capacity * MemoryLayout<Node>.stride + absentLeaves.capacity * 16
    }

    init(for type: ValueType, _ evolution: Evolution) {
        var places: [Int: Node] = [:]
        var leaves = 0
        func place(_ field: ParquetField, definition: UInt8, depth: UInt8) {
            var node = Node(definition: definition, depth: depth)
            let first = leaves
            switch field.content {
            case .primitive(let type):
                node.type = type.physical
                leaves += 1
            case .structure: break
            case .list, .map: node.isRepeated = true
            }
            let repeated: UInt8 = node.isRepeated ? 1 : 0
            for child in field.children {
                place(child, definition: definition + 1 + repeated, depth: depth + repeated)
            }
            node.leaves = first..<leaves
            places[field.id] = node
        }
        for field in evolution.columns.fields { place(field, definition: 0, depth: 0) }
        let root = Node(leaves: KafkaColumns.leafCount..<leaves)
        add(type) { $0.id == 0 ? root : evolution.fieldIDs[$0.id].flatMap { places[$0] } ?? Node() }
    }

    private mutating func add(_ type: ValueType, place: (ValueType) -> Node) {
        precondition(type.id == nodes.count, "node \(type.id) follows \(nodes.count) nodes")
        nodes.append(place(type))
        switch type.shape {
        case .leaf: break
        case .list(let item): add(item, place: place)
        case .map(let key, let value):
            add(key, place: place)
            add(value, place: place)
        case .record(let fields):
            for field in fields { add(field.type, place: place) }
            let all = nodes[type.id].leaves
            let filled = fields.map { nodes[$0.type.id].leaves }.filter { !$0.isEmpty }
            let first = absentLeaves.count
            var next = all.lowerBound
            let end = all.upperBound..<all.upperBound
            for range in filled.sorted(by: { $0.lowerBound < $1.lowerBound }) + [end] {
                if next < range.lowerBound { absentLeaves.append(next..<range.lowerBound) }
                next = range.upperBound
            }
            nodes[type.id].absent = first..<absentLeaves.count
        }
    }
}
