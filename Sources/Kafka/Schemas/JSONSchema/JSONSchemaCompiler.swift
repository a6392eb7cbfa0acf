import JSONParsing

/// Turns a JSON Schema and its references into subschemas, and resolves each `$ref` among them.
struct JSONSchemaCompiler {
    private typealias Scope = SchemaLocation.Scope

    /// A document, or a subschema with a URI of its own.
    private struct Resource {
        let location: SchemaLocation
        var anchors: [PropertyName: Int] = [:]
    }

    private struct Link {
        let node: Int
        let keyword: String
        let target: String
        let scope: Scope
    }

    private(set) var nodes = [Subschema(), Subschema(types: [])]
    private(set) var linker = JSONSchemaLinker()
    /// Whether the documents have something that release 0.3.0 refuses.
    var needsLevel4: Bool { hasNewSyntax || !linker.errors.isEmpty }
    private var hasNewSyntax = false
    /// The first malformed list of tags in the main document.
    private(set) var tagError: SchemaError?
    /// Most properties of a large schema are alike, and share one subschema.
    private var simpleNodes: [PropertyName: Int] = [:]
    private var resources: [Resource] = []
    private var addresses: [String: Int] = [:]
    private var links: [Link] = []
    private var patterns: [PropertyName: SchemaPattern] = [:]
    private var budget: Budget

    init(limits: SchemaLimits) { budget = Budget(limits) }

    /// Returns the document's subschema.
    mutating func compile(
        _ document: ExactJSON,
        references: [SchemaReference]
    ) throws(SchemaError) -> Int {
        let root = try add(document, at: "")
        let ownTagError = tagError
        defer { tagError = ownTagError }
        for reference in references {
            do {
                let json = try ExactJSON(schema: reference.schema.text, limits: budget.limits)
                _ = try add(
                    json,
                    at: SchemaURI(reference.name).address(relativeTo: "")
                )
            } catch {
                throw error.within("reference \(reference.name)")
            }
        }
        while let link = links.popLast() {
            do { try follow(link) } catch { try postpone(error, of: link.node, in: link.scope) }
        }
        return root
    }

    private mutating func follow(_ link: Link) throws(SchemaError) {
        // A subschema that failed to compile has no keywords.
        guard linker.errors[link.node] == nil else { return }
        let (target, anchor) = try resolve(link)
        precondition(target < nodes.count, "a reference to subschema \(target) of \(nodes.count)")
        if let anchor {
            linker.dynamicReferences[link.node] = (anchor, nodes[link.node].allOf.count)
        }
        nodes[link.node].allOf.append(target)
    }

    /// Up to draft 7, Confluent's parser reads only the definitions that are used.
    private mutating func postpone(
        _ error: SchemaError,
        of node: Int,
        in scope: Scope
    ) throws(SchemaError) {
        guard scope.draft <= .draft7, error.kind == .invalidSchema else { throw error }
        linker.errors[node] = error
    }

    private mutating func add(
        _ json: ExactJSON,
        at address: String
    ) throws(SchemaError) -> Int {
        let location = SchemaLocation(json)
        // The registry's name of a document counts for more than an `$id`.
        if !address.isEmpty { addresses[address] = resources.count }
        resources.append(Resource(location: location))
        return try compile(
            location,
            in: Scope(draft: .draft7, base: address, resource: resources.count - 1)
        )
    }

    private mutating func append(_ node: Subschema) throws(SchemaError) -> Int {
        guard nodes.count < budget.limits.subschemas else {
            throw .limit("the schema has more than \(budget.limits.subschemas) subschemas")
        }
        nodes.append(node)
        return nodes.count - 1
    }

    private mutating func compile(
        _ location: SchemaLocation,
        in outer: Scope
    ) throws(SchemaError) -> Int {
        if let known = location.compiled { return known.node }
        try budget.spend()
        if let flag = location.json.boolValue {
            let node = flag ? Subschema.anything : Subschema.nothing
            location.compiled = (node, outer)
            return node
        }
        guard location.json.members != nil else {
            throw .schema("a schema is an object or a boolean, not \(location.json.summary)")
        }
        let form = Keywords(location).simpleForm
        if let node = form.flatMap({ simpleNodes[$0] }) {
            location.compiled = (node, outer)
            return node
        }
        let index = try append(Subschema())
        let scope = try enter(location, node: index, from: outer)
        location.compiled = (index, scope)
        linker.resources[index] = scope.resource
        do {
            nodes[index] = try read(location, node: index, isSimple: form != nil, in: scope)
        } catch {
            linker.errors[index] = error
            throw error
        }
        if let form { simpleNodes[form] = index }
        return index
    }

    private mutating func read(
        _ location: SchemaLocation,
        node index: Int,
        isSimple: Bool,
        in scope: Scope
    ) throws(SchemaError) -> Subschema {
        try readDefinitions(of: location, in: scope)
        if let tags = location[JSONSchemaOutline.tagsKeyword]?.json,
            tags.arrayValue?.allSatisfy({ $0.stringValue != nil }) != true
        {
            tagError =
                tagError
                ?? .schema(
                    "expected an array of strings, found \(tags.summary)",
                    at: JSONSchemaOutline.tagsKeyword
                )
        }
        let dynamic =
            scope.draft == .draft2020
            ? ["$dynamicRef"] : scope.draft == .draft2019 ? ["$recursiveRef"] : []
        for keyword in ["$ref"] + dynamic {
            guard let target = try Keywords(location).string(keyword) else { continue }
            links.append(Link(node: index, keyword: keyword, target: target, scope: scope))
        }
        var node = Subschema(hasDefault: location["default"] != nil)
        // Up to draft 7, `$ref` hides the keywords beside it.
        if scope.draft > .draft7 || location["$ref"] == nil {
            try Keywords(location).read(into: &node, scope: scope)
            if scope.isUnversioned,
                ["exclusiveMinimum", "exclusiveMaximum"].contains(
                    where: Keywords(location).hasBooleanBound
                )
            {
                hasNewSyntax = true
            }
            try readValues(of: location, into: &node, in: scope)
            guard !isSimple else { return node }
            try readCombinations(of: location, into: &node, in: scope)
            try readItems(of: location, into: &node, in: scope)
            try readProperties(of: location, into: &node, in: scope)
        }
        return node
    }

    private mutating func readDefinitions(
        of location: SchemaLocation,
        in scope: Scope
    ) throws(SchemaError) {
        for keyword in ["definitions", "$defs"] {
            guard let definitions = location[keyword] else { continue }
            guard definitions.json.members != nil else {
                throw .schema("expected an object", at: "/\(keyword)")
            }
            for (name, member) in definitions.members {
                do { _ = try compile(member, in: scope) } catch {
                    // One that is not an object has no subschema yet, and fails again where it is used.
                    let node =
                        if let known = member.compiled { known.node } else {
                            try append(Subschema())
                        }
                    try postpone(error.within(name).within(keyword), of: node, in: scope)
                }
            }
        }
    }

    /// Registers the names that a subschema gives itself.
    private mutating func enter(
        _ location: SchemaLocation,
        node: Int,
        from outer: Scope
    ) throws(SchemaError) -> Scope {
        var scope = outer
        let string = { location[$0]?.json.stringValue }
        scope.draft = string("$schema").flatMap(JSONSchemaDraft.init) ?? outer.draft
        if let uri = string("$schema") {
            scope.isUnversioned = SchemaURI(uri).metaSchema == "schema#"
        }
        let isDocument = resources[outer.resource].location === location
        let isHidden = scope.draft <= .draft7 && location["$ref"] != nil && !isDocument
        var anchors = [string("$anchor")]
        if !isHidden, let id = string(scope.draft == .draft4 ? "id" : "$id").map(SchemaURI.init) {
            anchors.append(id.fragment.isEmpty ? nil : id.fragment)
            if !id.address.isEmpty {
                try budget.spend(outer.base.utf8.count / 8)
                scope.base = id.address(relativeTo: outer.base)
                if !isDocument {
                    scope.resource = resources.count
                    resources.append(Resource(location: location))
                }
                addresses[scope.base] = addresses[scope.base] ?? scope.resource
            }
        }
        // `$recursiveAnchor` is a dynamic anchor without a name, at the top of a resource.
        let isRecursive =
            location["$recursiveAnchor"]?.json.boolValue == true
            && resources[scope.resource].location === location
        let dynamic = string("$dynamicAnchor").flatMap { $0.isEmpty ? nil : $0 }
        for case let name? in [dynamic, isRecursive ? "" : nil] {
            linker.anchors[scope.resource, default: [:]][PropertyName(name)] = node
        }
        anchors.append(dynamic)
        for case let name? in anchors {
            resources[scope.resource].anchors[PropertyName(name)] = node
        }
        return scope
    }

    /// The static target, and the anchor's name if the reference is dynamic.
    private mutating func resolve(_ link: Link) throws(SchemaError) -> (Int, PropertyName?) {
        let uri = SchemaURI(link.target)
        let origin = "\(link.keyword) \(excerpt(link.target))"
        var found: Int? = link.scope.resource
        if !uri.address.isEmpty {
            try budget.spend(link.scope.base.utf8.count / 8)
            found =
                addresses[uri.address(relativeTo: link.scope.base)]
                ?? addresses[uri.address(relativeTo: "")]
        }
        if found == nil, let metaSchema = uri.metaSchema {
            hasNewSyntax = true
            return (try append(Subschema(metaSchema: metaSchema)), nil)
        }
        guard let resource = found else {
            throw .schema(
                "no reference has this name, and nothing is fetched; register that schema and add it as a reference",
                at: origin
            )
        }
        let anchor = PropertyName(uri.fragment)
        if link.keyword == (uri.fragment.isEmpty ? "$recursiveRef" : "$dynamicRef"),
            let node = linker.anchors[resource]?[anchor]
        {
            return (node, anchor)
        }
        let missing = SchemaError.schema("there is no such subschema", at: origin)
        guard uri.fragment.isEmpty || uri.fragment.unicodeScalars.first == "/" else {
            guard let node = resources[resource].anchors[anchor] else { throw missing }
            return (node, nil)
        }
        let top = resources[resource].location
        var tokens = uri.fragment.unicodeScalars
            .split(separator: "/", omittingEmptySubsequences: false).dropFirst().map(Substring.init)
        // Confluent looks among the `definitions` for what `$defs` lacks.
        if tokens.count > 1, tokens[0] == "$defs", top["$defs"]?.child(tokens[1]) == nil {
            tokens[0] = "definitions"
            hasNewSyntax = true
        }
        var (location, scope) = (top, link.scope)
        for token in tokens {
            scope = location.compiled?.scope ?? scope
            guard let child = location.child(token) else { throw missing }
            location = child
        }
        do { return (try compile(location, in: scope), nil) } catch { throw error.within(origin) }
    }

    private mutating func readValues(
        of location: SchemaLocation,
        into node: inout Subschema,
        in scope: Scope
    ) throws(SchemaError) {
        if let values = try Keywords(location).array("enum") {
            node.values = try ValueSet(values, &budget)
        }
        if scope.draft > .draft4, let constant = location["const"] {
            let values = try ValueSet([constant.json], &budget)
            node.allOf.append(try append(Subschema(values: values)))
        }
        if let text = try Keywords(location).string("pattern") {
            do { node.pattern = try pattern(text) } catch { throw error.within("pattern") }
        }
    }

    private mutating func readCombinations(
        of location: SchemaLocation,
        into node: inout Subschema,
        in scope: Scope
    ) throws(SchemaError) {
        node.allOf += try list("allOf", of: location, in: scope) ?? []
        for keyword in ["anyOf", "oneOf"] {
            guard let branches = try list(keyword, of: location, in: scope) else { continue }
            node.allOf.append(try append(Subschema(alternatives: (branches, keyword == "oneOf"))))
        }
        node.not = try one("not", of: location, in: scope)
        guard scope.draft >= .draft7 else { return }
        let then = try one("then", of: location, in: scope) ?? Subschema.anything
        let otherwise = try one("else", of: location, in: scope) ?? Subschema.anything
        node.conditional = try one("if", of: location, in: scope).map { ($0, then, otherwise) }
    }

    private mutating func readItems(
        of location: SchemaLocation,
        into node: inout Subschema,
        in scope: Scope
    ) throws(SchemaError) {
        let isTuple = scope.draft < .draft2020 && location["items"]?.json.arrayValue != nil
        if isTuple || scope.draft == .draft2020 {
            node.prefixItems =
                try list(isTuple ? "items" : "prefixItems", of: location, in: scope) ?? []
        }
        node.items = try one(isTuple ? "additionalItems" : "items", of: location, in: scope)
        if scope.draft > .draft4, let schema = try one("contains", of: location, in: scope) {
            let count =
                scope.draft > .draft7
                ? try Keywords(location).counts("Contains", atLeast: 1) : .init(minimum: 1)
            node.contains = (schema, count)
        }
        if scope.draft > .draft7 {
            node.unevaluatedItems = try one("unevaluatedItems", of: location, in: scope)
        }
    }

    private mutating func readProperties(
        of location: SchemaLocation,
        into node: inout Subschema,
        in scope: Scope
    ) throws(SchemaError) {
        node.properties = try table("properties", of: location, in: scope)
        for (text, schema) in try table("patternProperties", of: location, in: scope).entries {
            do { node.patternProperties.append((try pattern(text), schema)) } catch {
                throw error.within("patternProperties")
            }
        }
        node.additionalProperties = try one("additionalProperties", of: location, in: scope)
        if scope.draft > .draft4 {
            node.propertyNames = try one("propertyNames", of: location, in: scope)
        }
        node.dependencies = try table("dependencies", of: location, in: scope)
        guard scope.draft > .draft7 else { return }
        node.unevaluatedProperties = try one("unevaluatedProperties", of: location, in: scope)
        for keyword in ["dependentRequired", "dependentSchemas"] where location[keyword] != nil {
            let dependencies = try table(keyword, of: location, in: scope)
            node.allOf.append(try append(Subschema(dependencies: dependencies)))
        }
    }

    private mutating func one(
        _ keyword: String,
        of location: SchemaLocation,
        in scope: Scope
    ) throws(SchemaError) -> Int? {
        guard let value = location[keyword] else { return nil }
        do { return try compile(value, in: scope) } catch { throw error.within(keyword) }
    }

    private mutating func list(
        _ keyword: String,
        of location: SchemaLocation,
        in scope: Scope
    ) throws(SchemaError) -> [Int]? {
        guard try Keywords(location).array(keyword) != nil else { return nil }
        var list: [Int] = []
        for item in location[keyword]?.items ?? [] {
            do { list.append(try compile(item, in: scope)) } catch {
                throw error.within(list.count).within(keyword)
            }
        }
        return list
    }

    private mutating func table(
        _ keyword: String,
        of location: SchemaLocation,
        in scope: Scope
    ) throws(SchemaError) -> PropertyTable<Int> {
        var table = PropertyTable<Int>()
        guard let value = location[keyword] else { return table }
        guard value.json.members != nil else {
            throw .schema("expected an object", at: "/\(keyword)")
        }
        for (name, member) in value.members {
            do {
                if keyword.hasPrefix("dependen"), let names = member.json.arrayValue {
                    table.add(name, try append(Subschema(required: Keywords.names(names))))
                } else {
                    table.add(name, try compile(member, in: scope))
                }
            } catch {
                throw error.within(name).within(keyword)
            }
        }
        return table
    }

    private mutating func pattern(_ text: String) throws(SchemaError) -> SchemaPattern {
        if let known = patterns[PropertyName(text)] { return known }
        guard patterns.count < budget.limits.patterns else {
            throw .limit("the schema has more than \(budget.limits.patterns) different patterns")
        }
        let pattern = try SchemaPattern(text)
        patterns[PropertyName(text)] = pattern
        return pattern
    }
}
