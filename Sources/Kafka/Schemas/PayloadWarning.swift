extension DecodedPayload {
    /// Why `json` may not be all that was written, or not what was meant.
    package var warning: String? {
        var reasons: [String] = []
        if let otherMessageName {
            reasons.append("its message indexes may also mean \(otherMessageName)")
        }
        if omittedFields > 0 {
            let fields = omittedFields == 1 ? "1 field" : "\(omittedFields) fields"
            reasons.append("the JSON lacks \(fields) that the schema does not know")
        }
        return reasons.isEmpty ? nil : reasons.joined(separator: "; ")
    }
}
