import FuzzDriver
import Schemas

/// Requires that events follow a `ValueType`, and that each value is in its type's range.
struct CheckingSink: ValueSink {
    private struct Container {
        let type: ValueType
        var items = 0
        /// The values that must come before its next `item` or its `end`, the next one last.
        var pending: [ValueType]
    }

    private static let micros: ClosedRange<Int64> =
        -62_135_596_800_000_000...253_402_300_799_999_999

    private var open: [Container]

    init(_ root: ValueType) { open = [Container(type: root, pending: [root])] }

    var isComplete: Bool { open.count == 1 && open[0].pending.isEmpty }

    /// Checks the ids and the limits, and returns the number of leaves.
    static func leaves(of type: ValueType, nextID: inout Int, depth: Int) -> Int {
        require(type.id == nextID, "the id \(type.id) is not \(nextID)")
        nextID += 1
        let children: [ValueType]
        switch type.shape {
        case .leaf: return 1
        case .list(let element): children = [element]
        case .map(let key, let value): children = [key, value]
        case .record(let fields):
            children = fields.map(\.type)
            require(Set(fields.map { Array($0.name.utf8) }).count == fields.count, "a name repeats")
            require(type.id == 0 || !fields.isEmpty, "a record is empty")
        }
        require(depth > 0, "the type is too deep")
        return children.reduce(0) { $0 + leaves(of: $1, nextID: &nextID, depth: depth - 1) }
    }

    private mutating func next(_ node: Int) -> ValueType {
        guard let type = open[open.count - 1].pending.popLast(), type.id == node else {
            finding("a value of node \(node) is not expected")
        }
        return type
    }

    private mutating func expect(_ node: Int, _ fits: (ValueType.Leaf) -> Bool) {
        guard case .leaf(let leaf) = next(node).shape, fits(leaf) else {
            finding("the value does not fit node \(node)")
        }
    }

    mutating func null(_ node: Int) {
        require(node != 0, "the root is null")
        if case .map(let key, _) = open.last?.type.shape {
            require(node != key.id, "a key is null")
        }
        _ = next(node)
    }

    mutating func boolean(_ value: Bool, _ node: Int) { expect(node) { $0 == .boolean } }
    mutating func float(_ value: Float, _ node: Int) { expect(node) { $0 == .float } }
    mutating func double(_ value: Double, _ node: Int) { expect(node) { $0 == .double } }

    mutating func int(_ value: Int32, _ node: Int) {
        expect(node) { $0 == .int || $0 == .date && (-719_162...2_932_896).contains(value) }
    }

    mutating func long(_ value: Int64, _ node: Int) {
        expect(node) { leaf in
            switch leaf {
            case .time: (0..<86_400_000_000).contains(value)
            case .timestamp, .timestamptz: Self.micros.contains(value)
            default: leaf == .long
            }
        }
    }

    mutating func decimal(_ value: Int128, _ node: Int) {
        expect(node) { leaf in
            guard case .decimal(let precision, _) = leaf else { return false }
            return String(value.magnitude).count <= precision
        }
    }

    mutating func bytes(_ value: UnsafeRawBufferPointer, _ node: Int) {
        let isText = String(validating: value, as: UTF8.self) != nil
        expect(node) { $0 == .binary || isText && [.string, .json].contains($0) }
    }

    mutating func begin(_ node: Int) {
        let type = next(node)
        switch type.shape {
        case .leaf: finding("the leaf \(node) begins")
        case .list, .map: open.append(Container(type: type, pending: []))
        case .record(let fields):
            open.append(Container(type: type, pending: fields.reversed().map(\.type)))
        }
    }

    mutating func item(_ position: Int, _ node: Int) {
        var container = close(node)
        require(position == container.items, "item \(position) follows \(container.items) items")
        container.items += 1
        switch container.type.shape {
        case .list(let element): container.pending = [element]
        case .map(let key, let value): container.pending = [value, key]
        case .leaf, .record: finding("node \(node) has no items")
        }
        open.append(container)
    }

    mutating func end(_ node: Int) { _ = close(node) }

    private mutating func close(_ node: Int) -> Container {
        guard open.count > 1, let last = open.popLast(), last.type.id == node, last.pending.isEmpty
        else { finding("node \(node) is not open, or lacks a value") }
        return last
    }
}
