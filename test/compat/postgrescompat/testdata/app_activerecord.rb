# Uses Rails' ActiveRecord as migrations, models, tests and db:schema:load do.
require 'active_record'
require 'active_record/fixtures'

def step(name)
  yield
  puts "ok: #{name}"
rescue StandardError => e
  puts e.message, e.backtrace.grep(/app_/), "failed: #{name}"
end

def equal(got, want)
  raise "got #{got.inspect}, want #{want.inspect}" unless got == want
end

def schema = ActiveRecord::SchemaDumper.dump(ActiveRecord::Base.connection, StringIO.new).string

ActiveRecord::Base.establish_connection(ENV.fetch('DATABASE_URL'))
ActiveRecord::Migration.verbose = false

class CreateBlog < ActiveRecord::Migration[6.1]
  def change
    enable_extension 'pgcrypto'
    create_table :writers, id: :uuid do |t|
      t.string :email, null: false, index: { unique: true }
      t.inet :last_ip
      t.timestamps
    end
    create_table :articles do |t|
      t.references :writer, type: :uuid, foreign_key: true
      t.decimal :rating
      t.string :tags, array: true, default: [], index: { using: :gin }
    end
  end
end

class Writer < ActiveRecord::Base
  has_many :articles, dependent: :destroy
  validates :email, uniqueness: { case_sensitive: false }
end

class Article < ActiveRecord::Base
  belongs_to :writer, touch: true
end

def migrate(direction)
  ActiveRecord::Migrator.new(direction, [CreateBlog.new('CreateBlog', 1)], ActiveRecord::SchemaMigration).migrate
end

step('migrations') { migrate(:up) }

step 'associations and locks' do
  ann = Writer.create!(email: 'ann@example.com', last_ip: '10.1.2.3')
  ann.with_lock { ann.articles.create!(rating: BigDecimal('21.11111111111111'), tags: %w[a b]) }
  rows = Writer.joins(:articles).where('last_ip << ? AND ? = ANY(tags)', '10.0.0.0/8', 'b').pluck(:last_ip, :rating)
  equal rows, [[IPAddr.new('10.1.2.3'), BigDecimal('21.11111111111111')]]
end

step('case-insensitive validation') { equal Writer.new(email: 'ANN@example.com').valid?, false }

step 'fixtures' do
  File.write('articles.yml', "first:\n  writer: bob\n")
  File.write('writers.yml', "bob:\n  email: bob@example.com\n")
  ActiveRecord::FixtureSet.create_fixtures('.', %w[articles writers])
  equal Article.joins(:writer).pluck(:email), ['bob@example.com']
end

step 'dumping and loading the schema' do
  dump = schema
  equal dump.scan(/enable_extension "(.*)"/).flatten, %w[pgcrypto plpgsql]
  equal dump.scan(/precision: 6|using: :gin|gen_random_uuid/).size, 4
  File.write('schema.rb', dump)
  load './schema.rb'
  equal schema, dump
end

step 'rollback' do
  ActiveRecord::SchemaMigration.find_or_create_by!(version: '1')
  migrate(:down)
  equal Writer.connection.tables.sort, %w[ar_internal_metadata schema_migrations]
end
