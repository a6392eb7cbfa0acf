import FuzzDriver

enum RegistrySeeds {
    private static let routes = #"""
        POST|/subjects/a/versions|{"schema":"{\"type\":\"fixed\",\"name\":\"F\",\"size\":1}"}
        POST|/subjects/b-value/versions?normalize|{"schema":"[\"F\"]","references":[{"name":"F","subject":"a","version":-1}]}
        POST|/compatibility/subjects/a/versions/1?verbose|{"schema":"\"int\""}
        PUT|/config/a|{"compatibility":"FULL_TRANSITIVE","normalize":true}
        PUT|/mode/c?force|{"mode":"IMPORT"}
        POST|/subjects/c/versions|{"schema":"{}","schemaType":"JSON","id":2147483647,"version":7,"metadata":{}}
        POST|/subjects/c|{"schema":"{}","schemaType":"JSON"}
        GET|/schemas/ids/2/versions?deleted
        GET|/subjects/a/versions/latest/referencedby
        DELETE|/subjects/b-value
        DELETE|/subjects/b-value/versions/1?permanent
        """#

    private static let records = #"""
        RECORD|{"keytype":"SCHEMA","subject":"a","version":1,"magic":1}|{"id":1,"schema":"\"int\"","deleted":false}
        RECORD|{"subject":"a","keytype":"SCHEMA","version":1}|{"id":1,"schema":"\"int\"","md5":"AAAAAAAAAAAAAAAAAAAAAA=="}
        RECORD|{"keytype":"SCHEMA","subject":"b","version":2}|{"id":9,"schema":"\"b\"","references":[{"name":"b","subject":"b","version":2}]}
        RECORD|{"keytype":"CONFIG","subject":null,"magic":0}|{"compatibilityLevel":"NONE"}
        RECORD|{"keytype":"MODE","subject":"b","magic":0}|{"mode":"READONLY"}
        RECORD|{"keytype":"DELETE_SUBJECT","subject":"a","magic":0}|{"subject":"a","version":1}
        RECORD|{"keytype":"CLEAR_SUBJECT","subject":"b","magic":0}|{"subject":"b"}
        RECORD|{"keytype":"SCHEMA","subject":"a","version":1,"magic":1}
        POST|/subjects/a/versions|{"schema":"\"long\""}
        """#

    private static let contracts = #"""
        PUT|/config/a|{"compatibilityGroup":"g","validateFields":true,"defaultMetadata":{"tags":{"R.x":["T"]}},"overrideRuleSet":{"enableAt":"ALL"}}
        POST|/subjects/a/versions|{"schema":"{\"type\":\"record\",\"name\":\"R\",\"fields\":[{\"name\":\"x\",\"type\":\"int\"}]}","version":-1}
        POST|/subjects/a/versions|{"metadata":{"properties":{"g":1,"confluent:reserved":"y, z"},"sensitive":["g"]},"propagateSchemaTags":true}
        POST|/subjects/a/versions|{"ruleSet":{"domainRules":[{"name":"r","kind":"CONDITION","type":"CEL","params":{"k":"v"},"onFailure":"A,B"}]}}
        POST|/subjects/a/versions/3/tags|{"tagsToAdd":[{"schemaEntity":{"entityPath":"R.x","entityType":"sr_field"},"tags":["T"]}],"rulesToRemove":["r"],"rulesToMerge":{}}
        PUT|/config/b|{"alias":"a","normalize":null}
        DELETE|/mode?recursive
        """#

    private static let contexts = #"""
        POST|/contexts/.c/subjects/a/versions|{"schema":"{\"type\":\"fixed\",\"name\":\"F\",\"size\":1}"}
        POST|/subjects/:.c:b/versions?format=resolved|{"schema":"[\"F\"]","references":[{"name":"F","subject":"a","version":1}]}
        PUT|/config/t-value|{"alias":":.c:b"}
        GET|/schemas/ids/2?subject=t-value?referenceFormat=qualified?findTags=*?fetchMaxId
        GET|/schemas?subjectPrefix=:*:t?aliases?ruleType=CEL?offset=1?limit=1
        GET|/subjects/:.c:a/metadata?key=k?value=v
        POST|/subjects/a|{"schema":"\"int\""}
        DELETE|/subjects/t-value
        DELETE|/contexts/c/subjects/b?permanent
        DELETE|/contexts/:.c:
        """#

    private static let races = #"""
        RECORD|{"keytype":"SCHEMA","seq":0,"node":0,"subject":"a","version":1}|{"id":1,"schema":"\"int\""}
        RECORD|{"keytype":"SCHEMA","seq":0,"node":1,"subject":"b","version":1}|{"id":1,"schema":"\"long\""}
        RECORD|{"keytype":"DELETE_SUBJECT","seq":2,"node":0,"subject":"a"}|{"subject":"a"}
        RECORD|{"keytype":"SCHEMA","subject":":.:a","version":1}|{"id":1,"schema":"\"null\""}
        RECORD|{"keytype":"SCHEMA","subject":":.c:a","version":1}|{"id":1,"schema":"{"}
        RECORD|{"keytype":"CONTEXT","tenant":"default","context":".c"}|{}
        RECORD|{"keytype":"ASSOC","subject":"a"}|{}
        RECORD|{"keytype":"NOOP","subject":"__chronik_highest_id"}|{"id":9,"floor":7,"incarnation":1}
        GET|/schemas/ids/1?subject=a
        POST|/subjects/:.d:a/versions|{"schema":"\"long\""}
        """#

    static func all() -> [FuzzProgram.Seed] {
        [
            ("routes", routes), ("records", records), ("contracts", contracts),
            ("contexts", contexts), ("races", races),
        ].map { name, text in
            (name, text.utf8.map { $0 == UInt8(ascii: "|") ? UInt8(ascii: "\t") : $0 })
        }
    }
}
