/// How a format's types become `ValueType`s, one level at a time.
protocol ValueMapping {
    /// One of the schema's types.
    associatedtype Source
    /// What the format's reader does for one node.
    associatedtype Step: Sendable

    /// `nil` for a type that is always JSON text.
    func outline(of source: Source, _ budget: inout Budget) throws(SchemaError) -> Outline?

    /// The step that reads any value of `source` as JSON text.
    func textStep(for source: Source) -> Step
}

extension ValueMapping {
    typealias Outline = ValueOutline<Source, Step>
}

/// One level of a type.
struct ValueOutline<Source, Step> {
    struct Field {
        let name: String
        var aliases: [String] = []
        var number: UInt32?
        let source: Source
    }

    enum Shape {
        case leaf(ValueType.Leaf)
        case record([Field])
        case list(Source)
        case map(key: Source, value: Source)
    }

    var step: Step
    let shape: Shape
    /// Equal for the same definition, so that recursion is found.
    var identity: AnyHashable?
    /// Such a record cannot be the root.
    var isUnion = false

    init(_ step: Step, _ shape: Shape, identity: AnyHashable? = nil) {
        (self.step, self.shape, self.identity) = (step, shape, identity)
    }
}

/// A node of a `ValueType`, with the step that reads its values.
final class ValuePlan<Step: Sendable>: Sendable {
    let id: Int
    let step: Step
    /// A record's fields, a list's element, or a map's key and value.
    let children: [ValuePlan]
    let leaves: Int

    init(id: Int, step: Step, children: [ValuePlan] = []) {
        (self.id, self.step, self.children) = (id, step, children)
        leaves = max(1, children.reduce(0) { $0 + $1.leaves })
    }
}

/// Expands a schema's type within `ValueTypeLimits`.
///
/// Each node gets an allowance of leaves that keeps one for every field still to come, so nothing
/// is expanded twice, and the work is bounded by the limits.
struct ValuePlanner<Mapping: ValueMapping> {
    typealias Node = (type: ValueType, plan: ValuePlan<Mapping.Step>)

    /// Of the root's fields, those for which no leaf remains.
    private(set) var omittedFields = 0
    private let mapping: Mapping
    private let limits: ValueTypeLimits
    private var budget: Budget
    private var nextID = 0
    /// The identities of the nodes around the current one.
    private var enclosing: [AnyHashable?] = []

    init(_ mapping: Mapping, limits: ValueTypeLimits, budget: Budget) {
        (self.mapping, self.limits, self.budget) = (mapping, limits, budget)
    }

    /// If the plan's `id` is not 0, it is that of the only field of the type.
    mutating func root(_ source: Mapping.Source) -> Node {
        let leaves = max(1, limits.leaves)
        nextID = 1
        if let outline = outline(of: source), !outline.isUnion,
            case .record(let fields) = outline.shape
        {
            omittedFields = max(0, fields.count - leaves)
            enclosing = [outline.identity]
            return record(Array(fields.prefix(leaves)), id: 0, step: outline.step, leaves: leaves)
        }
        enclosing = [nil]
        let (type, plan) = node(source, leaves: leaves)
        return (ValueType(id: 0, shape: .record([ValueField(name: "value", type: type)])), plan)
    }

    /// A type that takes too much work to examine is JSON text too.
    private mutating func outline(of source: Mapping.Source) -> Mapping.Outline? {
        try? mapping.outline(of: source, &budget)
    }

    private mutating func node(_ source: Mapping.Source, leaves: Int) -> Node {
        let id = nextID
        nextID += 1
        func made(
            _ shape: ValueType.Shape,
            _ step: Mapping.Step,
            _ children: [ValuePlan<Mapping.Step>] = []
        ) -> Node {
            (ValueType(id: id, shape: shape), ValuePlan(id: id, step: step, children: children))
        }
        if let outline = outline(of: source) {
            let isRecursive = outline.identity != nil && enclosing.contains(outline.identity)
            let mayNest = !isRecursive && enclosing.count < limits.depth
            enclosing.append(outline.identity)
            defer { enclosing.removeLast() }
            switch outline.shape {
            case .leaf(let leaf): return made(.leaf(leaf), outline.step)
            case .record(let fields) where mayNest && (1...leaves).contains(fields.count):
                return record(fields, id: id, step: outline.step, leaves: leaves)
            case .list(let element) where mayNest:
                let element = node(element, leaves: leaves)
                return made(.list(element.type), outline.step, [element.plan])
            case .map(let key, let value) where mayNest && leaves >= 2:
                let (key, value) = (node(key, leaves: 1), node(value, leaves: leaves - 1))
                let shape = ValueType.Shape.map(key: key.type, value: value.type)
                return made(shape, outline.step, [key.plan, value.plan])
            case .record, .list, .map: break
            }
        }
        return made(.leaf(.json), mapping.textStep(for: source))
    }

    private mutating func record(
        _ outlined: [Mapping.Outline.Field],
        id: Int,
        step: Mapping.Step,
        leaves: Int
    ) -> Node {
        var fields: [ValueField] = []
        var children: [ValuePlan<Mapping.Step>] = []
        var spare = leaves - outlined.count
        for field in outlined {
            let (type, plan) = node(field.source, leaves: spare + 1)
            spare -= plan.leaves - 1
            children.append(plan)
            fields.append(
                ValueField(
                    name: field.name,
                    aliases: field.aliases,
                    number: field.number,
                    type: type
                )
            )
        }
        let plan = ValuePlan(id: id, step: step, children: children)
        return (ValueType(id: id, shape: .record(fields)), plan)
    }
}
