import JSONParsing

/// Turns a JSON document into the events of a `ValueSink`.
///
/// Only the types matter: a document that breaks another rule of its schema is read as it is.
enum JSONValueReader {
    typealias Plan = ValuePlan<JSONSchemaMapping.Step>

    static func read(
        _ payload: UnsafeRawBufferPointer,
        as plan: Plan,
        _ reading: inout ValueReading,
        into sink: inout some ValueSink
    ) throws(SchemaError) {
        let document = try ExactJSON(data: Array(payload), limits: reading.budget.limits)
        guard plan.id != 0 || document.members != nil else {
            throw .data("expected an object, found \(document.summary)")
        }
        try read(document, as: plan, &reading, into: &sink)
    }

    private static func read(
        _ json: ExactJSON,
        as plan: Plan,
        _ reading: inout ValueReading,
        into sink: inout some ValueSink
    ) throws(SchemaError) {
        let id = plan.id
        try reading.visit(id)
        switch (plan.step, json) {
        case (_, .null): return try reading.null(plan, into: &sink)
        case (.json, _): return try reading.text(json.text, id, into: &sink)
        case (.boolean, .bool(let value)): return sink.boolean(value, id)
        case (.string, .string(let text)): return try reading.text(text, id, into: &sink)
        case (.long, .number(let digits)):
            if let value = long(digits) { return sink.long(value, id) }
        case (.double, .number(let digits)):
            if let value = double(digits) { return sink.double(value, id) }
        case (.list, .array(let items)):
            if items.isEmpty { try reading.budget.spend(plan.leaves - 1) }
            sink.begin(id)
            for (position, item) in items.enumerated() {
                sink.item(position, id)
                try read(item, as: plan.children[0], &reading, into: &sink)
            }
            return sink.end(id)
        case (.map, .object(let members)):
            if members.isEmpty { try reading.budget.spend(plan.leaves - 1) }
            sink.begin(id)
            for (position, member) in members.enumerated() {
                sink.item(position, id)
                try reading.text(member.name, plan.children[0].id, into: &sink)
                try read(member.value, as: plan.children[1], &reading, into: &sink)
            }
            return sink.end(id)
        case (.record(let positions), .object(let members)):
            var values = [ExactJSON](repeating: .null, count: plan.children.count)
            for (name, value) in members {
                if let position = positions[name], position < values.count {
                    values[position] = value
                } else {
                    reading.noteLoss(at: id, "the schema has no property \(excerpt(name))")
                }
            }
            sink.begin(id)
            for (field, value) in zip(plan.children, values) {
                try read(value, as: field, &reading, into: &sink)
            }
            return sink.end(id)
        default: break
        }
        try reading.lose(plan, "the column's type cannot hold \(json.summary)", into: &sink)
    }

    /// `1.0` and `1e3` are integers too.
    private static func long(_ digits: String) -> Int64? {
        Int64(digits) ?? DecimalNumber(digits).scaled(by: 0).flatMap { Int64(exactly: $0) }
    }

    /// `nil` unless the shortest text of the nearest double is the same number.
    private static func double(_ digits: String) -> Double? {
        guard let value = Double(digits), value.isFinite else { return nil }
        // Any 15 digits survive the conversion to a normal double.
        if digits.utf8.count <= 15, value.isNormal { return value }
        let shortest = value.description
        return shortest == digits || DecimalNumber(shortest) == DecimalNumber(digits) ? value : nil
    }
}
