/// Receives one value as events, in the order of its `ValueType`.
///
/// `node` is the `id` of the event's type. A value is one of:
/// - `null`, for any type, with no events for the types within it;
/// - the event of a leaf;
/// - for a record: `begin`, one value for each field in order, `end`;
/// - for a list: `begin`, then `item` and a value for each element, `end`;
/// - for a map: `begin`, then `item`, a key and a value for each entry, `end`.
package protocol ValueSink {
    mutating func null(_ node: Int)
    mutating func boolean(_ value: Bool, _ node: Int)
    /// For `int` and `date`.
    mutating func int(_ value: Int32, _ node: Int)
    /// For `long`, `time`, `timestamp` and `timestamptz`.
    mutating func long(_ value: Int64, _ node: Int)
    mutating func float(_ value: Float, _ node: Int)
    mutating func double(_ value: Double, _ node: Int)
    /// The unscaled value, which has no more digits than the type's precision.
    mutating func decimal(_ value: Int128, _ node: Int)
    /// For `string`, `json` and `binary`; `value` is valid only during the call.
    mutating func bytes(_ value: UnsafeRawBufferPointer, _ node: Int)
    mutating func begin(_ node: Int)
    /// Precedes the element or entry at `position`, from 0, of the list or map `node`.
    mutating func item(_ position: Int, _ node: Int)
    mutating func end(_ node: Int)
}
