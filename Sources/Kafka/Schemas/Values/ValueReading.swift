/// The state of reading one payload that all formats share: the work so far, and what was lost.
struct ValueReading {
    var budget: Budget
    /// The node that is being read, for the place of an error.
    private(set) var node = 0
    /// The first value that the events do not hold.
    private(set) var loss: (node: Int, reason: String)?
    private var textBytes = 0

    init(_ limits: SchemaLimits) { budget = Budget(limits) }

    mutating func visit(_ node: Int) throws(SchemaError) {
        self.node = node
        try budget.spend()
    }

    mutating func noteLoss(at node: Int, _ reason: @autoclosure () -> String) {
        if loss == nil { loss = (node, reason()) }
    }

    /// A sink may have work for each leaf within a null, so they count as steps.
    mutating func null<Step>(
        _ plan: ValuePlan<Step>,
        into sink: inout some ValueSink
    ) throws(SchemaError) {
        try budget.spend(plan.leaves - 1)
        sink.null(plan.id)
    }

    /// Gives null for a value that its type cannot hold.
    mutating func lose<Step>(
        _ plan: ValuePlan<Step>,
        _ reason: @autoclosure () -> String,
        into sink: inout some ValueSink
    ) throws(SchemaError) {
        noteLoss(at: plan.id, reason())
        try null(plan, into: &sink)
    }

    /// For text that is not a part of the payload, and so may be much larger than it.
    mutating func text(
        _ text: String,
        _ node: Int,
        into sink: inout some ValueSink
    ) throws(SchemaError) {
        textBytes += text.utf8.count
        guard textBytes <= budget.limits.outputBytes else { throw budget.limits.outputExceeded }
        var text = text
        text.withUTF8 { sink.bytes(UnsafeRawBufferPointer($0), node) }
    }
}

extension UnsafeRawBufferPointer {
    var isUTF8: Bool {
        if reduce(0, |) < 0x80 { return true }
        let bytes = assumingMemoryBound(to: UInt8.self)
        do { _ = try UTF8Span(validating: bytes.span) } catch { return false }
        return true
    }
}
